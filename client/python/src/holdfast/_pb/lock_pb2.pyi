# SPDX-License-Identifier: Apache-2.0
from . import requests_pb2 as _requests_pb2
from . import session_pb2 as _session_pb2
from . import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor
WATCH_EVENT_KIND_GAP: WatchEventKind
WATCH_EVENT_KIND_GRANTED: WatchEventKind
WATCH_EVENT_KIND_LOST: WatchEventKind
WATCH_EVENT_KIND_RELEASED: WatchEventKind
WATCH_EVENT_KIND_UNSPECIFIED: WatchEventKind
WATCH_EVENT_KIND_WAITING: WatchEventKind

class CheckTokenRequest(_message.Message):
    __slots__ = ["fencing_token", "key", "namespace"]
    FENCING_TOKEN_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    fencing_token: int
    key: str
    namespace: str
    def __init__(self, namespace: _Optional[str] = ..., key: _Optional[str] = ..., fencing_token: _Optional[int] = ...) -> None: ...

class CheckTokenResponse(_message.Message):
    __slots__ = ["current", "current_token"]
    CURRENT_FIELD_NUMBER: _ClassVar[int]
    CURRENT_TOKEN_FIELD_NUMBER: _ClassVar[int]
    current: bool
    current_token: int
    def __init__(self, current: bool = ..., current_token: _Optional[int] = ...) -> None: ...

class InspectRequest(_message.Message):
    __slots__ = ["key", "namespace"]
    KEY_FIELD_NUMBER: _ClassVar[int]
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    key: str
    namespace: str
    def __init__(self, namespace: _Optional[str] = ..., key: _Optional[str] = ...) -> None: ...

class InspectResponse(_message.Message):
    __slots__ = ["state"]
    STATE_FIELD_NUMBER: _ClassVar[int]
    state: _requests_pb2.KeyState
    def __init__(self, state: _Optional[_Union[_requests_pb2.KeyState, _Mapping]] = ...) -> None: ...

class ListRequest(_message.Message):
    __slots__ = ["namespace", "prefix"]
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    namespace: str
    prefix: str
    def __init__(self, namespace: _Optional[str] = ..., prefix: _Optional[str] = ...) -> None: ...

class ListResponse(_message.Message):
    __slots__ = ["keys"]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    keys: _containers.RepeatedCompositeFieldContainer[_requests_pb2.KeyState]
    def __init__(self, keys: _Optional[_Iterable[_Union[_requests_pb2.KeyState, _Mapping]]] = ...) -> None: ...

class WatchEvent(_message.Message):
    __slots__ = ["fencing_token", "hold_id", "key", "kind", "loss_reason", "mode", "note", "owner_fingerprint", "queue_length"]
    FENCING_TOKEN_FIELD_NUMBER: _ClassVar[int]
    HOLD_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    LOSS_REASON_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    OWNER_FINGERPRINT_FIELD_NUMBER: _ClassVar[int]
    QUEUE_LENGTH_FIELD_NUMBER: _ClassVar[int]
    fencing_token: int
    hold_id: str
    key: str
    kind: WatchEventKind
    loss_reason: _types_pb2.LossReason
    mode: _types_pb2.Mode
    note: str
    owner_fingerprint: str
    queue_length: int
    def __init__(self, kind: _Optional[_Union[WatchEventKind, str]] = ..., key: _Optional[str] = ..., owner_fingerprint: _Optional[str] = ..., hold_id: _Optional[str] = ..., fencing_token: _Optional[int] = ..., loss_reason: _Optional[_Union[_types_pb2.LossReason, str]] = ..., note: _Optional[str] = ..., mode: _Optional[_Union[_types_pb2.Mode, str]] = ..., queue_length: _Optional[int] = ...) -> None: ...

class WatchRequest(_message.Message):
    __slots__ = ["namespace", "prefix"]
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    namespace: str
    prefix: str
    def __init__(self, namespace: _Optional[str] = ..., prefix: _Optional[str] = ...) -> None: ...

class WatchResponse(_message.Message):
    __slots__ = ["events"]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    events: _containers.RepeatedCompositeFieldContainer[WatchEvent]
    def __init__(self, events: _Optional[_Iterable[_Union[WatchEvent, _Mapping]]] = ...) -> None: ...

class WatchEventKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
