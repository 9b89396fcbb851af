"""Lets current functions and classes accept the calls of an earlier release."""

from __future__ import annotations

from ast import literal_eval
from collections.abc import Callable
from functools import cache
from inspect import BoundArguments, Parameter, Signature, signature
from typing import Any

from cluster.compat.aliases import deprecated, rename_keywords, with_kind_of
from cluster.compat.tables import Renames

Function = Callable[..., Any]


class OldSignature:
    """The signature that a function had in an earlier release, parsed from a list of parameter
    specifications.

    A specification is `name`, `name?` if the argument is optional, or `name=LITERAL` if the current
    default is missing or different. `name>new` renames a parameter, and `name>-` ignores it.
    `+name=LITERAL` supplies an argument that didn't exist. Parameters after `*` are keyword-only.
    """

    def __init__(self, words: str, renames: Renames) -> None:
        self.targets: Renames = {}
        """The current name of each old parameter."""
        self.defaults: dict[str, str] = {}
        """Default values as Python literals, by current parameter name."""
        parameters: list[Parameter] = []
        kind: Any = Parameter.POSITIONAL_OR_KEYWORD
        for word in words.split():
            if word == "*":
                kind = Parameter.KEYWORD_ONLY
                continue
            head, _, literal = word.partition("=")
            old, _, new = head.strip("+?").partition(">")
            new = new or renames.get(old, old)
            if literal:
                self.defaults[new] = literal
            if not head.startswith("+"):
                self.targets[old] = new
                default = ... if literal or head.endswith("?") else Parameter.empty
                parameters.append(Parameter(old, kind, default=default))
        self.signature = Signature(parameters)

    def convert(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[str, Any]:
        """Convert the arguments of an old-style call to a dictionary that uses the current
        parameter names.
        """
        values = {name: literal_eval(literal) for name, literal in self.defaults.items()}
        for name, value in self.signature.bind(*args, **kwargs).arguments.items():
            values[self.targets[name]] = value
        values.pop("-", None)
        return values


def accepts(parameters: Signature, count: int, keywords: tuple[str, ...] = ()) -> bool:
    """Return whether a call with `count` positional arguments and these keywords is valid."""
    try:
        parameters.bind(*[None] * count, **dict.fromkeys(keywords))
    except TypeError:
        return False
    return True


def overloaded(current: Function, old: Function) -> Function:
    """Return a function that calls `current`, or `old` if only `old` accepts the arguments."""

    @cache
    def is_old(count: int, keywords: tuple[str, ...]) -> bool:
        if accepts(signature(current), count, keywords):
            return False
        return accepts(signature(old), count, keywords)

    def dispatch(*args: Any, **kwargs: Any) -> Any:
        if not is_old(len(args), tuple(kwargs)):
            return current(*args, **kwargs)
        deprecated(f"the parameters of {current.__qualname__} have changed")
        return old(*args, **kwargs)

    dispatch.__name__, dispatch.__qualname__ = current.__name__, current.__qualname__
    dispatch.__module__, dispatch.__doc__ = current.__module__, current.__doc__
    return with_kind_of(current, dispatch)


def with_old_signature(current: Function, old: OldSignature) -> Function:
    """Wrap `current` so that it also accepts calls with the old signature `old`."""

    def call(*args: Any, **kwargs: Any) -> Any:
        bound = BoundArguments(signature(current), old.convert(args, kwargs))
        return current(*bound.args, **bound.kwargs)

    setattr(call, "__signature__", old.signature)  # noqa: B010
    return overloaded(current, call)


def stand_in(
    cls: Any,
    create: Function,
    matches: Callable[[Any], bool] = lambda _: True,
    match_args: tuple[str, ...] | None = None,
    described_by: Any = None,
) -> Any:
    """Return a substitute for the class `cls` that constructs its instances by calling `create`.

    `isinstance` accepts each instance of `cls` that satisfies `matches`. A subclass of the
    substitute is an ordinary subclass of `cls`. The substitute has the signature of `described_by`
    or `create`.
    """
    metaclass: Any = type(cls)

    def call(called: Any, /, *args: Any, **kwargs: Any) -> Any:
        if called is substitute:
            return create(*args, **kwargs)
        return metaclass.__call__(called, *args, **kwargs)

    def is_instance(called: Any, instance: object) -> bool:
        if called is substitute:
            return isinstance(instance, cls) and matches(instance)
        return type.__instancecheck__(called, instance)

    members: dict[str, object] = {"__call__": call, "__instancecheck__": is_instance}
    members["__signature__"] = property(lambda _: signature(described_by or create))
    if match_args is not None:
        members["__match_args__"] = property(lambda _: match_args)
    substitute: Any = type(metaclass.__name__, (metaclass,), members)(
        cls.__name__, (cls,), {"__module__": cls.__module__, "__doc__": cls.__doc__}
    )
    return substitute


def record_with_old_keywords(record: Any, renames: Renames) -> Any:
    """Return a substitute class that accepts the old field names of a Struct or a NamedTuple."""

    def create(*args: Any, **kwargs: Any) -> Any:
        return record(*args, **rename_keywords(kwargs, renames, record.__name__, 3))

    return stand_in(record, create, described_by=record)


def record_with_old_signature(record: Any, old: OldSignature) -> Any:
    """Return a backward-compatible substitute for a Struct or NamedTuple class. Its constructor
    accepts the old fields in their old order.

    If fields have been removed from the class, the instances belong to a subclass that stores those
    fields.
    """
    from msgspec import defstruct

    fields = getattr(record, "__struct_fields__", None) or record._fields
    lost = [name for name in old.targets.values() if name not in (*fields, "-")]
    actual = record
    if lost:
        extra = [(name, Any, None) for name in lost]
        actual = defstruct(record.__name__, extra, bases=(record,), module=record.__module__)

    def create(*args: Any, **kwargs: Any) -> Any:
        if not args and not accepts(old.signature, 0, tuple(kwargs)):
            return actual(**kwargs)  # the call uses the current names
        return actual(**old.convert(args, kwargs))

    setattr(create, "__signature__", old.signature)  # noqa: B010
    substitute = stand_in(record, create, match_args=tuple(old.targets.values()))
    for name in lost:
        setattr(substitute, name, getattr(actual, name))
    return substitute


def record_with_inserted_fields(
    record: Any, inserted: set[str], is_old: Callable[[Any], bool], renames: Renames
) -> Any:
    """Return a backward-compatible substitute for a Struct class that has gained fields. Its
    constructor accepts positional arguments in the old or the new order.

    To detect the order, `is_old` is called with the first argument whose meaning differs between
    the two orders.
    """
    fields: tuple[str, ...] = record.__struct_fields__
    first = min(map(fields.index, inserted))
    old_fields = [name for name in fields if name not in inserted]

    def create(*args: Any, **kwargs: Any) -> Any:
        rename_keywords(kwargs, renames, record.__name__, 3)
        if len(args) > first and is_old(args[first]):
            deprecated(f"the order of the fields of {record.__name__} has changed", 2)
            return record(**dict(zip(old_fields[: len(args)], args, strict=True)), **kwargs)
        return record(*args, **kwargs)

    return stand_in(record, create)
