# SPDX-License-Identifier: Apache-2.0
from google.protobuf import duration_pb2 as _duration_pb2
from . import requests_pb2 as _requests_pb2
from . import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor
HEALTH_STATUS_IMPAIRED: HealthStatus
HEALTH_STATUS_PENDING: HealthStatus
HEALTH_STATUS_SERVING: HealthStatus
HEALTH_STATUS_UNSPECIFIED: HealthStatus

class Cancel(_message.Message):
    __slots__ = ["cancelled_request_id"]
    CANCELLED_REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    cancelled_request_id: int
    def __init__(self, cancelled_request_id: _Optional[int] = ...) -> None: ...

class ClientProcess(_message.Message):
    __slots__ = ["boot_id", "pid", "pid_namespace", "port", "socket_device", "socket_inode"]
    BOOT_ID_FIELD_NUMBER: _ClassVar[int]
    PID_FIELD_NUMBER: _ClassVar[int]
    PID_NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    PORT_FIELD_NUMBER: _ClassVar[int]
    SOCKET_DEVICE_FIELD_NUMBER: _ClassVar[int]
    SOCKET_INODE_FIELD_NUMBER: _ClassVar[int]
    boot_id: str
    pid: int
    pid_namespace: int
    port: int
    socket_device: int
    socket_inode: int
    def __init__(self, boot_id: _Optional[str] = ..., pid_namespace: _Optional[int] = ..., pid: _Optional[int] = ..., port: _Optional[int] = ..., socket_device: _Optional[int] = ..., socket_inode: _Optional[int] = ...) -> None: ...

class Contended(_message.Message):
    __slots__ = ["hold_id", "key", "namespace"]
    HOLD_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    hold_id: str
    key: str
    namespace: str
    def __init__(self, key: _Optional[str] = ..., namespace: _Optional[str] = ..., hold_id: _Optional[str] = ...) -> None: ...

class Detach(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class Detached(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class Draining(_message.Message):
    __slots__ = ["limit"]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    limit: _duration_pb2.Duration
    def __init__(self, limit: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ...) -> None: ...

class Feed(_message.Message):
    __slots__ = ["hold_id"]
    HOLD_ID_FIELD_NUMBER: _ClassVar[int]
    hold_id: str
    def __init__(self, hold_id: _Optional[str] = ...) -> None: ...

class FeedReply(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class Health(_message.Message):
    __slots__ = ["daemon_id", "status"]
    DAEMON_ID_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    daemon_id: str
    status: HealthStatus
    def __init__(self, status: _Optional[_Union[HealthStatus, str]] = ..., daemon_id: _Optional[str] = ...) -> None: ...

class KnownHold(_message.Message):
    __slots__ = ["count", "feed", "hold_id", "key", "lease", "limit", "mode", "namespace", "owner", "valid"]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    FEED_FIELD_NUMBER: _ClassVar[int]
    HOLD_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    VALID_FIELD_NUMBER: _ClassVar[int]
    count: int
    feed: _duration_pb2.Duration
    hold_id: str
    key: str
    lease: _duration_pb2.Duration
    limit: int
    mode: _types_pb2.Mode
    namespace: str
    owner: str
    valid: ValidGrant
    def __init__(self, namespace: _Optional[str] = ..., key: _Optional[str] = ..., owner: _Optional[str] = ..., hold_id: _Optional[str] = ..., mode: _Optional[_Union[_types_pb2.Mode, str]] = ..., limit: _Optional[int] = ..., feed: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., lease: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., count: _Optional[int] = ..., valid: _Optional[_Union[ValidGrant, _Mapping]] = ...) -> None: ...

class LeaseClassValidity(_message.Message):
    __slots__ = ["lease_class", "safety_margin", "valid_for"]
    LEASE_CLASS_FIELD_NUMBER: _ClassVar[int]
    SAFETY_MARGIN_FIELD_NUMBER: _ClassVar[int]
    VALID_FOR_FIELD_NUMBER: _ClassVar[int]
    lease_class: int
    safety_margin: _duration_pb2.Duration
    valid_for: _duration_pb2.Duration
    def __init__(self, lease_class: _Optional[int] = ..., valid_for: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., safety_margin: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ...) -> None: ...

class Lost(_message.Message):
    __slots__ = ["fencing_token", "hold_id", "key", "namespace", "owner", "reason"]
    FENCING_TOKEN_FIELD_NUMBER: _ClassVar[int]
    HOLD_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    fencing_token: int
    hold_id: str
    key: str
    namespace: str
    owner: str
    reason: _types_pb2.LossReason
    def __init__(self, key: _Optional[str] = ..., owner: _Optional[str] = ..., hold_id: _Optional[str] = ..., fencing_token: _Optional[int] = ..., reason: _Optional[_Union[_types_pb2.LossReason, str]] = ..., namespace: _Optional[str] = ...) -> None: ...

class LostAck(_message.Message):
    __slots__ = ["hold_id"]
    HOLD_ID_FIELD_NUMBER: _ClassVar[int]
    hold_id: str
    def __init__(self, hold_id: _Optional[str] = ...) -> None: ...

class LostAckReply(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class Ping(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class Pong(_message.Message):
    __slots__ = ["classes", "request_id", "valid_for"]
    CLASSES_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    VALID_FOR_FIELD_NUMBER: _ClassVar[int]
    classes: _containers.RepeatedCompositeFieldContainer[LeaseClassValidity]
    request_id: int
    valid_for: _duration_pb2.Duration
    def __init__(self, request_id: _Optional[int] = ..., valid_for: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., classes: _Optional[_Iterable[_Union[LeaseClassValidity, _Mapping]]] = ...) -> None: ...

class Probe(_message.Message):
    __slots__ = ["key", "namespace", "store_id"]
    KEY_FIELD_NUMBER: _ClassVar[int]
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    key: str
    namespace: str
    store_id: bytes
    def __init__(self, namespace: _Optional[str] = ..., key: _Optional[str] = ..., store_id: _Optional[bytes] = ...) -> None: ...

class SessionCommand(_message.Message):
    __slots__ = ["acquire", "acquire_all", "cancel", "detach", "feed", "lost_ack", "ping", "release", "renew", "request_id"]
    ACQUIRE_ALL_FIELD_NUMBER: _ClassVar[int]
    ACQUIRE_FIELD_NUMBER: _ClassVar[int]
    CANCEL_FIELD_NUMBER: _ClassVar[int]
    DETACH_FIELD_NUMBER: _ClassVar[int]
    FEED_FIELD_NUMBER: _ClassVar[int]
    LOST_ACK_FIELD_NUMBER: _ClassVar[int]
    PING_FIELD_NUMBER: _ClassVar[int]
    RELEASE_FIELD_NUMBER: _ClassVar[int]
    RENEW_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    acquire: _requests_pb2.AcquireRequest
    acquire_all: _requests_pb2.AcquireAllRequest
    cancel: Cancel
    detach: Detach
    feed: Feed
    lost_ack: LostAck
    ping: Ping
    release: _requests_pb2.ReleaseRequest
    renew: _requests_pb2.RenewRequest
    request_id: int
    def __init__(self, request_id: _Optional[int] = ..., acquire: _Optional[_Union[_requests_pb2.AcquireRequest, _Mapping]] = ..., acquire_all: _Optional[_Union[_requests_pb2.AcquireAllRequest, _Mapping]] = ..., renew: _Optional[_Union[_requests_pb2.RenewRequest, _Mapping]] = ..., release: _Optional[_Union[_requests_pb2.ReleaseRequest, _Mapping]] = ..., feed: _Optional[_Union[Feed, _Mapping]] = ..., cancel: _Optional[_Union[Cancel, _Mapping]] = ..., lost_ack: _Optional[_Union[LostAck, _Mapping]] = ..., ping: _Optional[_Union[Ping, _Mapping]] = ..., detach: _Optional[_Union[Detach, _Mapping]] = ...) -> None: ...

class SessionEvent(_message.Message):
    __slots__ = ["contended", "detached", "draining", "health", "lost", "opened", "pong", "reply"]
    CONTENDED_FIELD_NUMBER: _ClassVar[int]
    DETACHED_FIELD_NUMBER: _ClassVar[int]
    DRAINING_FIELD_NUMBER: _ClassVar[int]
    HEALTH_FIELD_NUMBER: _ClassVar[int]
    LOST_FIELD_NUMBER: _ClassVar[int]
    OPENED_FIELD_NUMBER: _ClassVar[int]
    PONG_FIELD_NUMBER: _ClassVar[int]
    REPLY_FIELD_NUMBER: _ClassVar[int]
    contended: Contended
    detached: Detached
    draining: Draining
    health: Health
    lost: Lost
    opened: SessionOpened
    pong: Pong
    reply: SessionReply
    def __init__(self, opened: _Optional[_Union[SessionOpened, _Mapping]] = ..., reply: _Optional[_Union[SessionReply, _Mapping]] = ..., pong: _Optional[_Union[Pong, _Mapping]] = ..., lost: _Optional[_Union[Lost, _Mapping]] = ..., contended: _Optional[_Union[Contended, _Mapping]] = ..., draining: _Optional[_Union[Draining, _Mapping]] = ..., detached: _Optional[_Union[Detached, _Mapping]] = ..., health: _Optional[_Union[Health, _Mapping]] = ...) -> None: ...

class SessionOpen(_message.Message):
    __slots__ = ["client_name", "features", "lease", "process", "protocol", "reconnect_grace", "resume", "ttl"]
    CLIENT_NAME_FIELD_NUMBER: _ClassVar[int]
    FEATURES_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    PROCESS_FIELD_NUMBER: _ClassVar[int]
    PROTOCOL_FIELD_NUMBER: _ClassVar[int]
    RECONNECT_GRACE_FIELD_NUMBER: _ClassVar[int]
    RESUME_FIELD_NUMBER: _ClassVar[int]
    TTL_FIELD_NUMBER: _ClassVar[int]
    client_name: str
    features: _containers.RepeatedScalarFieldContainer[str]
    lease: _duration_pb2.Duration
    process: ClientProcess
    protocol: int
    reconnect_grace: _duration_pb2.Duration
    resume: SessionResume
    ttl: _duration_pb2.Duration
    def __init__(self, protocol: _Optional[int] = ..., features: _Optional[_Iterable[str]] = ..., client_name: _Optional[str] = ..., ttl: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., lease: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., reconnect_grace: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., resume: _Optional[_Union[SessionResume, _Mapping]] = ..., process: _Optional[_Union[ClientProcess, _Mapping]] = ...) -> None: ...

class SessionOpened(_message.Message):
    __slots__ = ["daemon_id", "default_max_hold", "direct", "features", "kept", "lease", "lost", "max_commands_per_message", "max_lease", "max_wait", "min_lease", "resume_secret", "safety_margin", "session_id", "store_id", "ttl", "warnings"]
    DAEMON_ID_FIELD_NUMBER: _ClassVar[int]
    DEFAULT_MAX_HOLD_FIELD_NUMBER: _ClassVar[int]
    DIRECT_FIELD_NUMBER: _ClassVar[int]
    FEATURES_FIELD_NUMBER: _ClassVar[int]
    KEPT_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    LOST_FIELD_NUMBER: _ClassVar[int]
    MAX_COMMANDS_PER_MESSAGE_FIELD_NUMBER: _ClassVar[int]
    MAX_LEASE_FIELD_NUMBER: _ClassVar[int]
    MAX_WAIT_FIELD_NUMBER: _ClassVar[int]
    MIN_LEASE_FIELD_NUMBER: _ClassVar[int]
    RESUME_SECRET_FIELD_NUMBER: _ClassVar[int]
    SAFETY_MARGIN_FIELD_NUMBER: _ClassVar[int]
    SESSION_ID_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    TTL_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    daemon_id: str
    default_max_hold: _duration_pb2.Duration
    direct: bool
    features: _containers.RepeatedScalarFieldContainer[str]
    kept: _containers.RepeatedCompositeFieldContainer[_types_pb2.Grant]
    lease: _duration_pb2.Duration
    lost: _containers.RepeatedCompositeFieldContainer[Lost]
    max_commands_per_message: int
    max_lease: _duration_pb2.Duration
    max_wait: _duration_pb2.Duration
    min_lease: _duration_pb2.Duration
    resume_secret: bytes
    safety_margin: _duration_pb2.Duration
    session_id: str
    store_id: bytes
    ttl: _duration_pb2.Duration
    warnings: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, session_id: _Optional[str] = ..., resume_secret: _Optional[bytes] = ..., daemon_id: _Optional[str] = ..., ttl: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., lease: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., safety_margin: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., min_lease: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., max_lease: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., max_wait: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., default_max_hold: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., max_commands_per_message: _Optional[int] = ..., kept: _Optional[_Iterable[_Union[_types_pb2.Grant, _Mapping]]] = ..., lost: _Optional[_Iterable[_Union[Lost, _Mapping]]] = ..., features: _Optional[_Iterable[str]] = ..., warnings: _Optional[_Iterable[str]] = ..., direct: bool = ..., store_id: _Optional[bytes] = ...) -> None: ...

class SessionReply(_message.Message):
    __slots__ = ["acquire", "acquire_all", "error", "feed", "lost_ack", "release", "renew", "request_id"]
    ACQUIRE_ALL_FIELD_NUMBER: _ClassVar[int]
    ACQUIRE_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    FEED_FIELD_NUMBER: _ClassVar[int]
    LOST_ACK_FIELD_NUMBER: _ClassVar[int]
    RELEASE_FIELD_NUMBER: _ClassVar[int]
    RENEW_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    acquire: _requests_pb2.AcquireResponse
    acquire_all: _requests_pb2.AcquireAllResponse
    error: _types_pb2.Error
    feed: FeedReply
    lost_ack: LostAckReply
    release: _requests_pb2.ReleaseResponse
    renew: _requests_pb2.RenewResponse
    request_id: int
    def __init__(self, request_id: _Optional[int] = ..., acquire: _Optional[_Union[_requests_pb2.AcquireResponse, _Mapping]] = ..., acquire_all: _Optional[_Union[_requests_pb2.AcquireAllResponse, _Mapping]] = ..., renew: _Optional[_Union[_requests_pb2.RenewResponse, _Mapping]] = ..., release: _Optional[_Union[_requests_pb2.ReleaseResponse, _Mapping]] = ..., feed: _Optional[_Union[FeedReply, _Mapping]] = ..., lost_ack: _Optional[_Union[LostAckReply, _Mapping]] = ..., error: _Optional[_Union[_types_pb2.Error, _Mapping]] = ...) -> None: ...

class SessionRequest(_message.Message):
    __slots__ = ["close", "commands", "open", "probe"]
    CLOSE_FIELD_NUMBER: _ClassVar[int]
    COMMANDS_FIELD_NUMBER: _ClassVar[int]
    OPEN_FIELD_NUMBER: _ClassVar[int]
    PROBE_FIELD_NUMBER: _ClassVar[int]
    close: bool
    commands: _containers.RepeatedCompositeFieldContainer[SessionCommand]
    open: SessionOpen
    probe: Probe
    def __init__(self, open: _Optional[_Union[SessionOpen, _Mapping]] = ..., commands: _Optional[_Iterable[_Union[SessionCommand, _Mapping]]] = ..., close: bool = ..., probe: _Optional[_Union[Probe, _Mapping]] = ...) -> None: ...

class SessionResponse(_message.Message):
    __slots__ = ["events"]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    events: _containers.RepeatedCompositeFieldContainer[SessionEvent]
    def __init__(self, events: _Optional[_Iterable[_Union[SessionEvent, _Mapping]]] = ...) -> None: ...

class SessionResume(_message.Message):
    __slots__ = ["holds", "resume_secret", "session_id", "store_id"]
    HOLDS_FIELD_NUMBER: _ClassVar[int]
    RESUME_SECRET_FIELD_NUMBER: _ClassVar[int]
    SESSION_ID_FIELD_NUMBER: _ClassVar[int]
    STORE_ID_FIELD_NUMBER: _ClassVar[int]
    holds: _containers.RepeatedCompositeFieldContainer[KnownHold]
    resume_secret: bytes
    session_id: str
    store_id: bytes
    def __init__(self, session_id: _Optional[str] = ..., resume_secret: _Optional[bytes] = ..., holds: _Optional[_Iterable[_Union[KnownHold, _Mapping]]] = ..., store_id: _Optional[bytes] = ...) -> None: ...

class ValidGrant(_message.Message):
    __slots__ = ["fencing_token", "held_for", "max_hold_remaining", "min_hold_remaining", "note"]
    FENCING_TOKEN_FIELD_NUMBER: _ClassVar[int]
    HELD_FOR_FIELD_NUMBER: _ClassVar[int]
    MAX_HOLD_REMAINING_FIELD_NUMBER: _ClassVar[int]
    MIN_HOLD_REMAINING_FIELD_NUMBER: _ClassVar[int]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    fencing_token: int
    held_for: _duration_pb2.Duration
    max_hold_remaining: _duration_pb2.Duration
    min_hold_remaining: _duration_pb2.Duration
    note: str
    def __init__(self, fencing_token: _Optional[int] = ..., max_hold_remaining: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., min_hold_remaining: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., note: _Optional[str] = ..., held_for: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ...) -> None: ...

class HealthStatus(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
