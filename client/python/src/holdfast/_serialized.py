# SPDX-License-Identifier: Apache-2.0
"""The text that names a sessionless lock in every Holdfast library: hf1.TOKEN.NAMESPACE.KEY.OWNER.HOLD_ID."""

import base64
import contextlib
import re
from dataclasses import dataclass, field

from .errors import InvalidArgumentError

_TEXT = re.compile(r"hf1\.([1-9][0-9]{0,15})" + r"\.([A-Za-z0-9_-]{1,683})" * 4)
_NEWER = re.compile(r"hf(?!1\.)[0-9]+\.")
_MAX_BYTES = (64, 512, 256, 64)


@dataclass(frozen=True)
class HoldName:
    token: int
    namespace: str
    key: str
    owner: str = field(repr=False)
    hold_id: str

    def serialize(self) -> str:
        texts = (self.namespace, self.key, self.owner, self.hold_id)
        encoded = (base64.urlsafe_b64encode(text.encode()).rstrip(b"=").decode() for text in texts)
        return ".".join(("hf1", str(self.token), *encoded))


def parse(text: object) -> HoldName:
    """No error shows the text, which may contain an owner."""
    if not isinstance(text, str):
        raise InvalidArgumentError(f"a serialized lock must be a str, not {type(text).__name__}")
    if match := _TEXT.fullmatch(text):
        with contextlib.suppress(ValueError):
            fields = [base64.urlsafe_b64decode(part + "==") for part in match.groups()[1:]]
            name = HoldName(int(match[1]), *map(bytes.decode, fields))
            fits = all(len(data) <= limit for data, limit in zip(fields, _MAX_BYTES, strict=True))
            if fits and name.token < 2**53 and name.serialize() == text:
                return name
    if _NEWER.match(text):
        raise InvalidArgumentError("the serialized lock needs a newer version of this library")
    raise InvalidArgumentError("the text is not a serialized lock; pass the result of serialize() unchanged")
