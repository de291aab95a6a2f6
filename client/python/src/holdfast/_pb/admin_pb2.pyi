# SPDX-License-Identifier: Apache-2.0
from google.protobuf import duration_pb2 as _duration_pb2
from . import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DAEMON_STATE_DEAD: DaemonState
DAEMON_STATE_DRAINING: DaemonState
DAEMON_STATE_RUNNING: DaemonState
DAEMON_STATE_STOPPED: DaemonState
DAEMON_STATE_UNSPECIFIED: DaemonState
DESCRIPTOR: _descriptor.FileDescriptor
SEVERITY_ERROR: Severity
SEVERITY_OK: Severity
SEVERITY_SKIPPED: Severity
SEVERITY_UNSPECIFIED: Severity
SEVERITY_WARNING: Severity

class CloseSessionRequest(_message.Message):
    __slots__ = ["note", "session_id"]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    SESSION_ID_FIELD_NUMBER: _ClassVar[int]
    note: str
    session_id: str
    def __init__(self, session_id: _Optional[str] = ..., note: _Optional[str] = ...) -> None: ...

class CloseSessionResponse(_message.Message):
    __slots__ = ["ended", "free_within"]
    ENDED_FIELD_NUMBER: _ClassVar[int]
    FREE_WITHIN_FIELD_NUMBER: _ClassVar[int]
    ended: int
    free_within: _duration_pb2.Duration
    def __init__(self, ended: _Optional[int] = ..., free_within: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ...) -> None: ...

class DaemonInfo(_message.Message):
    __slots__ = ["admin_address", "daemon_id", "holds", "host", "pid", "sessions", "settings", "since_heartbeat", "state", "uptime", "version", "waiters"]
    class SettingsEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    ADMIN_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    DAEMON_ID_FIELD_NUMBER: _ClassVar[int]
    HOLDS_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    PID_FIELD_NUMBER: _ClassVar[int]
    SESSIONS_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    SINCE_HEARTBEAT_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    UPTIME_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    WAITERS_FIELD_NUMBER: _ClassVar[int]
    admin_address: str
    daemon_id: str
    holds: int
    host: str
    pid: int
    sessions: int
    settings: _containers.ScalarMap[str, str]
    since_heartbeat: _duration_pb2.Duration
    state: DaemonState
    uptime: _duration_pb2.Duration
    version: str
    waiters: int
    def __init__(self, daemon_id: _Optional[str] = ..., state: _Optional[_Union[DaemonState, str]] = ..., host: _Optional[str] = ..., pid: _Optional[int] = ..., version: _Optional[str] = ..., admin_address: _Optional[str] = ..., settings: _Optional[_Mapping[str, str]] = ..., sessions: _Optional[int] = ..., holds: _Optional[int] = ..., waiters: _Optional[int] = ..., uptime: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., since_heartbeat: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ...) -> None: ...

class DiagnoseRequest(_message.Message):
    __slots__ = ["key", "namespace"]
    KEY_FIELD_NUMBER: _ClassVar[int]
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    key: str
    namespace: str
    def __init__(self, namespace: _Optional[str] = ..., key: _Optional[str] = ...) -> None: ...

class DiagnoseResponse(_message.Message):
    __slots__ = ["daemon_id", "findings", "version"]
    DAEMON_ID_FIELD_NUMBER: _ClassVar[int]
    FINDINGS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    daemon_id: str
    findings: _containers.RepeatedCompositeFieldContainer[Finding]
    version: str
    def __init__(self, daemon_id: _Optional[str] = ..., version: _Optional[str] = ..., findings: _Optional[_Iterable[_Union[Finding, _Mapping]]] = ...) -> None: ...

class DrainRequest(_message.Message):
    __slots__ = ["limit", "note"]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    limit: _duration_pb2.Duration
    note: str
    def __init__(self, limit: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., note: _Optional[str] = ...) -> None: ...

class DrainResponse(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class EndGraceRequest(_message.Message):
    __slots__ = ["note"]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    note: str
    def __init__(self, note: _Optional[str] = ...) -> None: ...

class EndGraceResponse(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class Finding(_message.Message):
    __slots__ = ["check", "fix", "message", "severity", "subject", "why"]
    CHECK_FIELD_NUMBER: _ClassVar[int]
    FIX_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    SEVERITY_FIELD_NUMBER: _ClassVar[int]
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    WHY_FIELD_NUMBER: _ClassVar[int]
    check: str
    fix: str
    message: str
    severity: Severity
    subject: str
    why: str
    def __init__(self, severity: _Optional[_Union[Severity, str]] = ..., check: _Optional[str] = ..., message: _Optional[str] = ..., subject: _Optional[str] = ..., why: _Optional[str] = ..., fix: _Optional[str] = ...) -> None: ...

class ForceReleaseRequest(_message.Message):
    __slots__ = ["hold_id", "immediate", "key", "namespace", "note"]
    HOLD_ID_FIELD_NUMBER: _ClassVar[int]
    IMMEDIATE_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    hold_id: str
    immediate: bool
    key: str
    namespace: str
    note: str
    def __init__(self, namespace: _Optional[str] = ..., key: _Optional[str] = ..., hold_id: _Optional[str] = ..., immediate: bool = ..., note: _Optional[str] = ...) -> None: ...

class ForceReleaseResponse(_message.Message):
    __slots__ = ["ended", "free_within", "holders", "overlap_possible"]
    ENDED_FIELD_NUMBER: _ClassVar[int]
    FREE_WITHIN_FIELD_NUMBER: _ClassVar[int]
    HOLDERS_FIELD_NUMBER: _ClassVar[int]
    OVERLAP_POSSIBLE_FIELD_NUMBER: _ClassVar[int]
    ended: int
    free_within: _duration_pb2.Duration
    holders: _containers.RepeatedCompositeFieldContainer[_types_pb2.Holder]
    overlap_possible: bool
    def __init__(self, ended: _Optional[int] = ..., free_within: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., overlap_possible: bool = ..., holders: _Optional[_Iterable[_Union[_types_pb2.Holder, _Mapping]]] = ...) -> None: ...

class ListDaemonsRequest(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class ListDaemonsResponse(_message.Message):
    __slots__ = ["daemon_id", "daemons", "truncated"]
    DAEMONS_FIELD_NUMBER: _ClassVar[int]
    DAEMON_ID_FIELD_NUMBER: _ClassVar[int]
    TRUNCATED_FIELD_NUMBER: _ClassVar[int]
    daemon_id: str
    daemons: _containers.RepeatedCompositeFieldContainer[DaemonInfo]
    truncated: bool
    def __init__(self, daemons: _Optional[_Iterable[_Union[DaemonInfo, _Mapping]]] = ..., daemon_id: _Optional[str] = ..., truncated: bool = ...) -> None: ...

class ListSessionsRequest(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class ListSessionsResponse(_message.Message):
    __slots__ = ["sessions"]
    SESSIONS_FIELD_NUMBER: _ClassVar[int]
    sessions: _containers.RepeatedCompositeFieldContainer[SessionInfo]
    def __init__(self, sessions: _Optional[_Iterable[_Union[SessionInfo, _Mapping]]] = ...) -> None: ...

class SessionInfo(_message.Message):
    __slots__ = ["age", "awaited_keys", "client", "client_name", "closing", "connected", "credential", "held_keys", "holds", "peer", "principal", "session_id", "since_last_ping", "ttl", "waiting"]
    AGE_FIELD_NUMBER: _ClassVar[int]
    AWAITED_KEYS_FIELD_NUMBER: _ClassVar[int]
    CLIENT_FIELD_NUMBER: _ClassVar[int]
    CLIENT_NAME_FIELD_NUMBER: _ClassVar[int]
    CLOSING_FIELD_NUMBER: _ClassVar[int]
    CONNECTED_FIELD_NUMBER: _ClassVar[int]
    CREDENTIAL_FIELD_NUMBER: _ClassVar[int]
    HELD_KEYS_FIELD_NUMBER: _ClassVar[int]
    HOLDS_FIELD_NUMBER: _ClassVar[int]
    PEER_FIELD_NUMBER: _ClassVar[int]
    PRINCIPAL_FIELD_NUMBER: _ClassVar[int]
    SESSION_ID_FIELD_NUMBER: _ClassVar[int]
    SINCE_LAST_PING_FIELD_NUMBER: _ClassVar[int]
    TTL_FIELD_NUMBER: _ClassVar[int]
    WAITING_FIELD_NUMBER: _ClassVar[int]
    age: _duration_pb2.Duration
    awaited_keys: _containers.RepeatedCompositeFieldContainer[SessionKey]
    client: _types_pb2.ClientInfo
    client_name: str
    closing: bool
    connected: bool
    credential: str
    held_keys: _containers.RepeatedCompositeFieldContainer[SessionKey]
    holds: int
    peer: str
    principal: str
    session_id: str
    since_last_ping: _duration_pb2.Duration
    ttl: _duration_pb2.Duration
    waiting: int
    def __init__(self, session_id: _Optional[str] = ..., client_name: _Optional[str] = ..., principal: _Optional[str] = ..., peer: _Optional[str] = ..., age: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., since_last_ping: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., ttl: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., holds: _Optional[int] = ..., waiting: _Optional[int] = ..., connected: bool = ..., closing: bool = ..., credential: _Optional[str] = ..., client: _Optional[_Union[_types_pb2.ClientInfo, _Mapping]] = ..., held_keys: _Optional[_Iterable[_Union[SessionKey, _Mapping]]] = ..., awaited_keys: _Optional[_Iterable[_Union[SessionKey, _Mapping]]] = ...) -> None: ...

class SessionKey(_message.Message):
    __slots__ = ["key", "namespace"]
    KEY_FIELD_NUMBER: _ClassVar[int]
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    key: str
    namespace: str
    def __init__(self, namespace: _Optional[str] = ..., key: _Optional[str] = ...) -> None: ...

class DaemonState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class Severity(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
