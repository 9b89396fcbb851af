"""The password of an external cluster, which can be renewed while masterless runs.

A password is rarely changed in its file and on all nodes at the same instant. Each client therefore
keeps its password for as long as its node accepts it. The file is read again only after a rejection,
and the login is repeated only if the file has another password, because repeating a rejected
password can lock the account.
"""

from __future__ import annotations

from cluster.observe.polling.addresses import read_password_file
from cluster.observe.polling.registry import EngineError
from cluster.values.members import Address


class Password:
    """The latest password, and the nodes whose clients have received it."""

    def __init__(self, text: str = "", file: str = "") -> None:
        self._text = text
        self._file = file
        self._issued_to: set[Address] = set()

    def issue(self, address: Address) -> str:
        """Return the password for a new client of the node at `address`."""
        self._issued_to.add(address)
        return self._text

    def reload(self) -> str:
        """Read the file again, and return the password. Keep the password if the file is missing or
        empty, as it can be while it is replaced.
        """
        if not self._file:
            return self._text
        try:
            text = read_password_file(self._file)
        except EngineError:
            return self._text
        if text != self._text:
            self._text = text
            self._issued_to.clear()
        return text

    def is_untried(self, address: Address) -> bool:
        """Return whether the file has supplied a password that the node's client doesn't have."""
        return bool(self._file) and address not in self._issued_to
