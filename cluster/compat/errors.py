"""Errors for old names that can't be restored, because their mechanism no longer exists."""


class RemovedError(Exception):
    """A program used a name of an earlier release that has been removed."""

    def __init__(self, place: str, replacement: str) -> None:
        super().__init__(f"{place} has been removed. Use {replacement} instead.")
        self.place = place
        self.replacement = replacement


class RemovedNameError(RemovedError, ImportError):
    """A program used a module-level name that has been removed."""


class RemovedAttributeError(RemovedError, AttributeError):
    """An attribute of a class has been removed."""


class RemovedCallError(RemovedError, TypeError):
    """A class or method still exists, but can't be called with its old arguments."""
