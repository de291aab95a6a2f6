# SPDX-License-Identifier: Apache-2.0
from google.protobuf import duration_pb2 as _duration_pb2
from . import requests_pb2 as _requests_pb2
from . import session_pb2 as _session_pb2
from . import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor
HISTORY_EVENT_KIND_ABANDONED: HistoryEventKind
HISTORY_EVENT_KIND_FORCE_RELEASE: HistoryEventKind
HISTORY_EVENT_KIND_GRACE_PERIOD: HistoryEventKind
HISTORY_EVENT_KIND_GRANTED: HistoryEventKind
HISTORY_EVENT_KIND_LOST: HistoryEventKind
HISTORY_EVENT_KIND_NOT_FOUND: HistoryEventKind
HISTORY_EVENT_KIND_REFUSED: HistoryEventKind
HISTORY_EVENT_KIND_RELEASED: HistoryEventKind
HISTORY_EVENT_KIND_STORE_DATA_LOSS: HistoryEventKind
HISTORY_EVENT_KIND_STORE_DOWN: HistoryEventKind
HISTORY_EVENT_KIND_STORE_UP: HistoryEventKind
HISTORY_EVENT_KIND_UNSPECIFIED: HistoryEventKind
HOLD_EVENT_DRAINING: HoldEvent
HOLD_EVENT_GRANTED: HoldEvent
HOLD_EVENT_LOST: HoldEvent
HOLD_EVENT_RELEASED: HoldEvent
HOLD_EVENT_UNSPECIFIED: HoldEvent
HOLD_EVENT_VALID: HoldEvent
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

class HistoryEvent(_message.Message):
    __slots__ = ["age", "client", "client_name", "error_reason", "fencing_token", "held_for", "hold_id", "kind", "loss_reason", "not_acquired_reason", "note", "owner_fingerprint", "principal", "result", "traceparent"]
    AGE_FIELD_NUMBER: _ClassVar[int]
    CLIENT_FIELD_NUMBER: _ClassVar[int]
    CLIENT_NAME_FIELD_NUMBER: _ClassVar[int]
    ERROR_REASON_FIELD_NUMBER: _ClassVar[int]
    FENCING_TOKEN_FIELD_NUMBER: _ClassVar[int]
    HELD_FOR_FIELD_NUMBER: _ClassVar[int]
    HOLD_ID_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    LOSS_REASON_FIELD_NUMBER: _ClassVar[int]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    NOT_ACQUIRED_REASON_FIELD_NUMBER: _ClassVar[int]
    OWNER_FINGERPRINT_FIELD_NUMBER: _ClassVar[int]
    PRINCIPAL_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    TRACEPARENT_FIELD_NUMBER: _ClassVar[int]
    age: _duration_pb2.Duration
    client: _types_pb2.ClientInfo
    client_name: str
    error_reason: _types_pb2.ErrorReason
    fencing_token: int
    held_for: _duration_pb2.Duration
    hold_id: str
    kind: HistoryEventKind
    loss_reason: _types_pb2.LossReason
    not_acquired_reason: _types_pb2.NotAcquiredReason
    note: str
    owner_fingerprint: str
    principal: str
    result: _requests_pb2.JobResult
    traceparent: str
    def __init__(self, kind: _Optional[_Union[HistoryEventKind, str]] = ..., age: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., loss_reason: _Optional[_Union[_types_pb2.LossReason, str]] = ..., owner_fingerprint: _Optional[str] = ..., hold_id: _Optional[str] = ..., fencing_token: _Optional[int] = ..., note: _Optional[str] = ..., traceparent: _Optional[str] = ..., client_name: _Optional[str] = ..., held_for: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., principal: _Optional[str] = ..., client: _Optional[_Union[_types_pb2.ClientInfo, _Mapping]] = ..., result: _Optional[_Union[_requests_pb2.JobResult, _Mapping]] = ..., not_acquired_reason: _Optional[_Union[_types_pb2.NotAcquiredReason, str]] = ..., error_reason: _Optional[_Union[_types_pb2.ErrorReason, str]] = ...) -> None: ...

class HoldRequest(_message.Message):
    __slots__ = ["command_id", "key", "lease", "limit", "max_hold", "min_hold", "mode", "namespace", "note", "ordering", "process", "traceparent", "wait"]
    COMMAND_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    MAX_HOLD_FIELD_NUMBER: _ClassVar[int]
    MIN_HOLD_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    ORDERING_FIELD_NUMBER: _ClassVar[int]
    PROCESS_FIELD_NUMBER: _ClassVar[int]
    TRACEPARENT_FIELD_NUMBER: _ClassVar[int]
    WAIT_FIELD_NUMBER: _ClassVar[int]
    command_id: str
    key: str
    lease: _duration_pb2.Duration
    limit: int
    max_hold: _duration_pb2.Duration
    min_hold: _duration_pb2.Duration
    mode: _types_pb2.Mode
    namespace: str
    note: str
    ordering: _types_pb2.Ordering
    process: _session_pb2.ClientProcess
    traceparent: str
    wait: _duration_pb2.Duration
    def __init__(self, namespace: _Optional[str] = ..., key: _Optional[str] = ..., wait: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., lease: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., max_hold: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., min_hold: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., mode: _Optional[_Union[_types_pb2.Mode, str]] = ..., limit: _Optional[int] = ..., ordering: _Optional[_Union[_types_pb2.Ordering, str]] = ..., note: _Optional[str] = ..., traceparent: _Optional[str] = ..., process: _Optional[_Union[_session_pb2.ClientProcess, _Mapping]] = ..., command_id: _Optional[str] = ...) -> None: ...

class HoldResponse(_message.Message):
    __slots__ = ["direct", "drain_limit", "event", "fencing_token", "handle", "loss_reason", "max_hold_end", "validity"]
    DIRECT_FIELD_NUMBER: _ClassVar[int]
    DRAIN_LIMIT_FIELD_NUMBER: _ClassVar[int]
    EVENT_FIELD_NUMBER: _ClassVar[int]
    FENCING_TOKEN_FIELD_NUMBER: _ClassVar[int]
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    LOSS_REASON_FIELD_NUMBER: _ClassVar[int]
    MAX_HOLD_END_FIELD_NUMBER: _ClassVar[int]
    VALIDITY_FIELD_NUMBER: _ClassVar[int]
    direct: bool
    drain_limit: _duration_pb2.Duration
    event: HoldEvent
    fencing_token: int
    handle: str
    loss_reason: _types_pb2.LossReason
    max_hold_end: _duration_pb2.Duration
    validity: _duration_pb2.Duration
    def __init__(self, event: _Optional[_Union[HoldEvent, str]] = ..., validity: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., fencing_token: _Optional[int] = ..., handle: _Optional[str] = ..., direct: bool = ..., max_hold_end: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., drain_limit: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., loss_reason: _Optional[_Union[_types_pb2.LossReason, str]] = ...) -> None: ...

class InspectRequest(_message.Message):
    __slots__ = ["history", "key", "namespace"]
    HISTORY_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    history: bool
    key: str
    namespace: str
    def __init__(self, namespace: _Optional[str] = ..., key: _Optional[str] = ..., history: bool = ...) -> None: ...

class InspectResponse(_message.Message):
    __slots__ = ["history", "state"]
    HISTORY_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    history: _containers.RepeatedCompositeFieldContainer[HistoryEvent]
    state: _requests_pb2.KeyState
    def __init__(self, state: _Optional[_Union[_requests_pb2.KeyState, _Mapping]] = ..., history: _Optional[_Iterable[_Union[HistoryEvent, _Mapping]]] = ...) -> None: ...

class ListRequest(_message.Message):
    __slots__ = ["include_awaited", "namespace", "prefix"]
    INCLUDE_AWAITED_FIELD_NUMBER: _ClassVar[int]
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    include_awaited: bool
    namespace: str
    prefix: str
    def __init__(self, namespace: _Optional[str] = ..., prefix: _Optional[str] = ..., include_awaited: bool = ...) -> None: ...

class ListResponse(_message.Message):
    __slots__ = ["keys"]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    keys: _containers.RepeatedCompositeFieldContainer[_requests_pb2.KeyState]
    def __init__(self, keys: _Optional[_Iterable[_Union[_requests_pb2.KeyState, _Mapping]]] = ...) -> None: ...

class ReleaseHoldRequest(_message.Message):
    __slots__ = ["command_id", "handle"]
    COMMAND_ID_FIELD_NUMBER: _ClassVar[int]
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    command_id: str
    handle: str
    def __init__(self, handle: _Optional[str] = ..., command_id: _Optional[str] = ...) -> None: ...

class ReleaseHoldResponse(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class Right(_message.Message):
    __slots__ = ["actions", "namespace", "prefix"]
    ACTIONS_FIELD_NUMBER: _ClassVar[int]
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    actions: _containers.RepeatedScalarFieldContainer[str]
    namespace: str
    prefix: str
    def __init__(self, namespace: _Optional[str] = ..., prefix: _Optional[str] = ..., actions: _Optional[_Iterable[str]] = ...) -> None: ...

class WatchEvent(_message.Message):
    __slots__ = ["fencing_token", "hold_id", "key", "kind", "loss_reason", "mode", "note", "owner_fingerprint", "queue_length", "traceparent"]
    FENCING_TOKEN_FIELD_NUMBER: _ClassVar[int]
    HOLD_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    LOSS_REASON_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    OWNER_FINGERPRINT_FIELD_NUMBER: _ClassVar[int]
    QUEUE_LENGTH_FIELD_NUMBER: _ClassVar[int]
    TRACEPARENT_FIELD_NUMBER: _ClassVar[int]
    fencing_token: int
    hold_id: str
    key: str
    kind: WatchEventKind
    loss_reason: _types_pb2.LossReason
    mode: _types_pb2.Mode
    note: str
    owner_fingerprint: str
    queue_length: int
    traceparent: str
    def __init__(self, kind: _Optional[_Union[WatchEventKind, str]] = ..., key: _Optional[str] = ..., owner_fingerprint: _Optional[str] = ..., hold_id: _Optional[str] = ..., fencing_token: _Optional[int] = ..., loss_reason: _Optional[_Union[_types_pb2.LossReason, str]] = ..., note: _Optional[str] = ..., mode: _Optional[_Union[_types_pb2.Mode, str]] = ..., queue_length: _Optional[int] = ..., traceparent: _Optional[str] = ...) -> None: ...

class WatchRequest(_message.Message):
    __slots__ = ["exact", "namespace", "prefix"]
    EXACT_FIELD_NUMBER: _ClassVar[int]
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    exact: bool
    namespace: str
    prefix: str
    def __init__(self, namespace: _Optional[str] = ..., prefix: _Optional[str] = ..., exact: bool = ...) -> None: ...

class WatchResponse(_message.Message):
    __slots__ = ["events"]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    events: _containers.RepeatedCompositeFieldContainer[WatchEvent]
    def __init__(self, events: _Optional[_Iterable[_Union[WatchEvent, _Mapping]]] = ...) -> None: ...

class WhoAmIRequest(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class WhoAmIResponse(_message.Message):
    __slots__ = ["credential", "has_policy", "principal", "quotas", "rights"]
    class QuotasEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    CREDENTIAL_FIELD_NUMBER: _ClassVar[int]
    HAS_POLICY_FIELD_NUMBER: _ClassVar[int]
    PRINCIPAL_FIELD_NUMBER: _ClassVar[int]
    QUOTAS_FIELD_NUMBER: _ClassVar[int]
    RIGHTS_FIELD_NUMBER: _ClassVar[int]
    credential: str
    has_policy: bool
    principal: str
    quotas: _containers.ScalarMap[str, int]
    rights: _containers.RepeatedCompositeFieldContainer[Right]
    def __init__(self, principal: _Optional[str] = ..., credential: _Optional[str] = ..., has_policy: bool = ..., rights: _Optional[_Iterable[_Union[Right, _Mapping]]] = ..., quotas: _Optional[_Mapping[str, int]] = ...) -> None: ...

class HoldEvent(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class HistoryEventKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class WatchEventKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
