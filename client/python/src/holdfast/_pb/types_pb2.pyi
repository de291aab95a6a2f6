# SPDX-License-Identifier: Apache-2.0
from google.protobuf import duration_pb2 as _duration_pb2
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor
ERROR_REASON_CANCELLED: ErrorReason
ERROR_REASON_COMMAND_FORGOTTEN: ErrorReason
ERROR_REASON_COMMAND_MISMATCH: ErrorReason
ERROR_REASON_DRAINING: ErrorReason
ERROR_REASON_GRACE_PERIOD: ErrorReason
ERROR_REASON_INVALID_FIELD: ErrorReason
ERROR_REASON_LEASE_EXPIRED: ErrorReason
ERROR_REASON_LIMIT_MISMATCH: ErrorReason
ERROR_REASON_LIMIT_REACHED: ErrorReason
ERROR_REASON_MODE_MISMATCH: ErrorReason
ERROR_REASON_NOT_OWNER: ErrorReason
ERROR_REASON_PERMISSION_DENIED: ErrorReason
ERROR_REASON_REENTRY_REFUSED: ErrorReason
ERROR_REASON_SESSION_CLOSED: ErrorReason
ERROR_REASON_SESSION_EXPIRED: ErrorReason
ERROR_REASON_SESSION_NOT_FOUND: ErrorReason
ERROR_REASON_SLOW_READER: ErrorReason
ERROR_REASON_STORE_ERROR: ErrorReason
ERROR_REASON_STORE_OUT_OF_MEMORY: ErrorReason
ERROR_REASON_STORE_REFUSED: ErrorReason
ERROR_REASON_STORE_UNREACHABLE: ErrorReason
ERROR_REASON_TAKEN_OVER: ErrorReason
ERROR_REASON_UNAUTHENTICATED: ErrorReason
ERROR_REASON_UNSPECIFIED: ErrorReason
ERROR_REASON_UNSUPPORTED: ErrorReason
ERROR_REASON_UPGRADE_REFUSED: ErrorReason
ERROR_REASON_WRONG_TYPE: ErrorReason
LOSS_REASON_DRAINED: LossReason
LOSS_REASON_FEED_MISSED: LossReason
LOSS_REASON_FORCED: LossReason
LOSS_REASON_LEASE_EXPIRED: LossReason
LOSS_REASON_MAX_HOLD: LossReason
LOSS_REASON_OTHER_STORE: LossReason
LOSS_REASON_SESSION_CLOSED: LossReason
LOSS_REASON_STORE_LOST_IT: LossReason
LOSS_REASON_TAKEN_OVER: LossReason
LOSS_REASON_UNSPECIFIED: LossReason
MODE_EXCLUSIVE: Mode
MODE_PERMIT: Mode
MODE_SHARED: Mode
MODE_UNSPECIFIED: Mode
NOT_ACQUIRED_REASON_BUSY: NotAcquiredReason
NOT_ACQUIRED_REASON_DEADLOCK: NotAcquiredReason
NOT_ACQUIRED_REASON_UNSPECIFIED: NotAcquiredReason
NOT_ACQUIRED_REASON_WAIT_EXPIRED: NotAcquiredReason
ORDERING_BARGING: Ordering
ORDERING_FIFO: Ordering
ORDERING_UNSPECIFIED: Ordering
OUTCOME_ACQUIRED: Outcome
OUTCOME_NOT_ACQUIRED: Outcome
OUTCOME_UNSPECIFIED: Outcome
REENTRY_ALLOW: Reentry
REENTRY_REFUSE: Reentry
REENTRY_UNSPECIFIED: Reentry

class ClientInfo(_message.Message):
    __slots__ = ["daemon_gone", "daemon_host", "daemon_id", "host", "name", "peer", "pid", "principal"]
    DAEMON_GONE_FIELD_NUMBER: _ClassVar[int]
    DAEMON_HOST_FIELD_NUMBER: _ClassVar[int]
    DAEMON_ID_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    PEER_FIELD_NUMBER: _ClassVar[int]
    PID_FIELD_NUMBER: _ClassVar[int]
    PRINCIPAL_FIELD_NUMBER: _ClassVar[int]
    daemon_gone: bool
    daemon_host: str
    daemon_id: str
    host: str
    name: str
    peer: str
    pid: int
    principal: str
    def __init__(self, name: _Optional[str] = ..., host: _Optional[str] = ..., pid: _Optional[int] = ..., principal: _Optional[str] = ..., peer: _Optional[str] = ..., daemon_id: _Optional[str] = ..., daemon_host: _Optional[str] = ..., daemon_gone: bool = ...) -> None: ...

class Error(_message.Message):
    __slots__ = ["code", "field", "message", "reason", "retry_after"]
    CODE_FIELD_NUMBER: _ClassVar[int]
    FIELD_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    RETRY_AFTER_FIELD_NUMBER: _ClassVar[int]
    code: int
    field: str
    message: str
    reason: ErrorReason
    retry_after: _duration_pb2.Duration
    def __init__(self, code: _Optional[int] = ..., reason: _Optional[_Union[ErrorReason, str]] = ..., field: _Optional[str] = ..., message: _Optional[str] = ..., retry_after: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ...) -> None: ...

class Grant(_message.Message):
    __slots__ = ["fencing_token", "hold_count", "hold_id", "key", "lease", "lease_class", "max_hold_remaining", "mode", "namespace", "owner", "safety_margin", "session_id", "waited"]
    FENCING_TOKEN_FIELD_NUMBER: _ClassVar[int]
    HOLD_COUNT_FIELD_NUMBER: _ClassVar[int]
    HOLD_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    LEASE_CLASS_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    MAX_HOLD_REMAINING_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    SAFETY_MARGIN_FIELD_NUMBER: _ClassVar[int]
    SESSION_ID_FIELD_NUMBER: _ClassVar[int]
    WAITED_FIELD_NUMBER: _ClassVar[int]
    fencing_token: int
    hold_count: int
    hold_id: str
    key: str
    lease: _duration_pb2.Duration
    lease_class: int
    max_hold_remaining: _duration_pb2.Duration
    mode: Mode
    namespace: str
    owner: str
    safety_margin: _duration_pb2.Duration
    session_id: str
    waited: _duration_pb2.Duration
    def __init__(self, key: _Optional[str] = ..., owner: _Optional[str] = ..., hold_id: _Optional[str] = ..., mode: _Optional[_Union[Mode, str]] = ..., fencing_token: _Optional[int] = ..., hold_count: _Optional[int] = ..., lease: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., waited: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., max_hold_remaining: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., session_id: _Optional[str] = ..., safety_margin: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., namespace: _Optional[str] = ..., lease_class: _Optional[int] = ...) -> None: ...

class Holder(_message.Message):
    __slots__ = ["client", "client_name", "expires_in", "fencing_token", "foreign", "has_session", "held_for", "hold_count", "hold_id", "max_hold_remaining", "min_hold_remaining", "mode", "note", "owner_fingerprint", "peer", "traceparent"]
    CLIENT_FIELD_NUMBER: _ClassVar[int]
    CLIENT_NAME_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_IN_FIELD_NUMBER: _ClassVar[int]
    FENCING_TOKEN_FIELD_NUMBER: _ClassVar[int]
    FOREIGN_FIELD_NUMBER: _ClassVar[int]
    HAS_SESSION_FIELD_NUMBER: _ClassVar[int]
    HELD_FOR_FIELD_NUMBER: _ClassVar[int]
    HOLD_COUNT_FIELD_NUMBER: _ClassVar[int]
    HOLD_ID_FIELD_NUMBER: _ClassVar[int]
    MAX_HOLD_REMAINING_FIELD_NUMBER: _ClassVar[int]
    MIN_HOLD_REMAINING_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    OWNER_FINGERPRINT_FIELD_NUMBER: _ClassVar[int]
    PEER_FIELD_NUMBER: _ClassVar[int]
    TRACEPARENT_FIELD_NUMBER: _ClassVar[int]
    client: ClientInfo
    client_name: str
    expires_in: _duration_pb2.Duration
    fencing_token: int
    foreign: bool
    has_session: bool
    held_for: _duration_pb2.Duration
    hold_count: int
    hold_id: str
    max_hold_remaining: _duration_pb2.Duration
    min_hold_remaining: _duration_pb2.Duration
    mode: Mode
    note: str
    owner_fingerprint: str
    peer: str
    traceparent: str
    def __init__(self, owner_fingerprint: _Optional[str] = ..., hold_id: _Optional[str] = ..., mode: _Optional[_Union[Mode, str]] = ..., note: _Optional[str] = ..., held_for: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., expires_in: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., hold_count: _Optional[int] = ..., fencing_token: _Optional[int] = ..., has_session: bool = ..., foreign: bool = ..., traceparent: _Optional[str] = ..., client_name: _Optional[str] = ..., peer: _Optional[str] = ..., client: _Optional[_Union[ClientInfo, _Mapping]] = ..., max_hold_remaining: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., min_hold_remaining: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ...) -> None: ...

class WaiterInLine(_message.Message):
    __slots__ = ["client", "daemon", "gives_up_in", "mode", "note", "ordering", "owner_fingerprint", "traceparent", "waiting_for"]
    CLIENT_FIELD_NUMBER: _ClassVar[int]
    DAEMON_FIELD_NUMBER: _ClassVar[int]
    GIVES_UP_IN_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    ORDERING_FIELD_NUMBER: _ClassVar[int]
    OWNER_FINGERPRINT_FIELD_NUMBER: _ClassVar[int]
    TRACEPARENT_FIELD_NUMBER: _ClassVar[int]
    WAITING_FOR_FIELD_NUMBER: _ClassVar[int]
    client: ClientInfo
    daemon: str
    gives_up_in: _duration_pb2.Duration
    mode: Mode
    note: str
    ordering: Ordering
    owner_fingerprint: str
    traceparent: str
    waiting_for: _duration_pb2.Duration
    def __init__(self, daemon: _Optional[str] = ..., owner_fingerprint: _Optional[str] = ..., note: _Optional[str] = ..., mode: _Optional[_Union[Mode, str]] = ..., ordering: _Optional[_Union[Ordering, str]] = ..., waiting_for: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., gives_up_in: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., traceparent: _Optional[str] = ..., client: _Optional[_Union[ClientInfo, _Mapping]] = ...) -> None: ...

class Mode(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class Reentry(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class Ordering(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class Outcome(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class NotAcquiredReason(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class LossReason(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class ErrorReason(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
