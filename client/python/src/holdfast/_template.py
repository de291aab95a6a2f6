# SPDX-License-Identifier: Apache-2.0
"""Builds a decorated function's keys from its arguments."""

import inspect
import re
import string
from annotationlib import Format
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from . import _host
from .errors import InvalidArgumentError

_ROOT = re.compile(r"[^.\[]*")
_ADDRESS = re.compile(r" at 0x[0-9a-fA-F]+>")


class _Formatter(string.Formatter):
    def get_field(self, field_name: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
        value, used = super().get_field(field_name, args, kwargs)
        kind: Any = type(value)
        if all(getattr(kind, name) is getattr(object, name) for name in ("__format__", "__str__", "__repr__")):
            raise InvalidArgumentError(
                f"{{{field_name}}} is a {kind.__name__}, whose text is its address and differs in each process; "
                f"name an attribute, such as {{{field_name}.id}}"
            )
        if isinstance(value, (set, frozenset)):
            raise InvalidArgumentError(f"{{{field_name}}} is a set, whose order differs in each process; sort it")
        if not isinstance(value, (str, bytes)) and _ADDRESS.search(str(value)):
            raise InvalidArgumentError(f"the text of {{{field_name}}} has an address, which differs in each process")
        return value, used


def _parameters(template: str) -> Iterator[str]:
    for _, name, specification, _ in string.Formatter().parse(template):
        if name is not None:
            yield _ROOT.findall(name)[0]
            yield from _parameters(specification or "")


def _signature(function: Callable[..., object]) -> inspect.Signature:
    """An annotation may name what is defined later, or only for a type checker."""
    return inspect.signature(function, annotation_format=Format.FORWARDREF)


def warn_of_fields(keys: Sequence[str], function: Callable[..., object]) -> None:
    """Braces in the key of `lock()` are literal, as in a Redis hash tag. Those around a parameter were meant otherwise."""
    for key in keys:
        try:
            meant = "{" in key and not _signature(function).parameters.keys().isdisjoint(_parameters(key))
        except TypeError, ValueError:
            continue
        if meant:
            _host.log.warning("all calls share the literal key %r; use synchronized() to build it from arguments", key)


class KeyTemplate:
    """Creating one rejects a field that the function can never have."""

    def __init__(self, templates: Sequence[str], function: Callable[..., object]) -> None:
        self._templates, self._signature = templates, _signature(function)
        parameters = self._signature.parameters
        self._rest = next((name for name, one in parameters.items() if one.kind is one.VAR_KEYWORD), "")
        for template in templates:
            try:
                names = list(_parameters(template))
            except ValueError as error:
                raise InvalidArgumentError(f"key {template!r}: {error}; write a literal brace twice") from None
            for name in names:
                if name not in parameters and not (self._rest and name.isidentifier()):
                    raise InvalidArgumentError(
                        f"key {template!r}: {{{name}}} is none of the parameters ({', '.join(parameters)}); "
                        "write a literal brace twice"
                    )

    def keys(self, args: Sequence[object], kwargs: Mapping[str, object]) -> list[str]:
        """Equal keys count once, as in a transfer from an account to itself."""
        bound = self._signature.bind(*args, **kwargs)
        bound.apply_defaults()
        values = {**bound.arguments.get(self._rest, {}), **bound.arguments}
        return list(dict.fromkeys(self._format(template, values) for template in self._templates))

    def _format(self, template: str, values: Mapping[str, object]) -> str:
        try:
            return _Formatter().vformat(template, (), values)
        except InvalidArgumentError:
            raise
        except (LookupError, AttributeError, TypeError, ValueError) as error:
            raise InvalidArgumentError(f"key {template!r} does not fit the arguments: {error!r}") from error
