# SPDX-License-Identifier: Apache-2.0
from google.protobuf import duration_pb2 as _duration_pb2
from . import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

BLOCKER_KIND_GRACE_PERIOD: BlockerKind
BLOCKER_KIND_HELD: BlockerKind
BLOCKER_KIND_KEPT: BlockerKind
BLOCKER_KIND_PINNED: BlockerKind
BLOCKER_KIND_RESERVED: BlockerKind
BLOCKER_KIND_UNSPECIFIED: BlockerKind
DESCRIPTOR: _descriptor.FileDescriptor

class AcquireAllRequest(_message.Message):
    __slots__ = ["command_id", "feed", "keys", "lease", "max_hold", "min_hold", "namespace", "note", "ordering", "owner", "reentry", "session_id", "traceparent", "wait"]
    COMMAND_ID_FIELD_NUMBER: _ClassVar[int]
    FEED_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    MAX_HOLD_FIELD_NUMBER: _ClassVar[int]
    MIN_HOLD_FIELD_NUMBER: _ClassVar[int]
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    ORDERING_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    REENTRY_FIELD_NUMBER: _ClassVar[int]
    SESSION_ID_FIELD_NUMBER: _ClassVar[int]
    TRACEPARENT_FIELD_NUMBER: _ClassVar[int]
    WAIT_FIELD_NUMBER: _ClassVar[int]
    command_id: str
    feed: _duration_pb2.Duration
    keys: _containers.RepeatedCompositeFieldContainer[KeyAndMode]
    lease: _duration_pb2.Duration
    max_hold: _duration_pb2.Duration
    min_hold: _duration_pb2.Duration
    namespace: str
    note: str
    ordering: _types_pb2.Ordering
    owner: str
    reentry: _types_pb2.Reentry
    session_id: str
    traceparent: str
    wait: _duration_pb2.Duration
    def __init__(self, namespace: _Optional[str] = ..., keys: _Optional[_Iterable[_Union[KeyAndMode, _Mapping]]] = ..., owner: _Optional[str] = ..., session_id: _Optional[str] = ..., reentry: _Optional[_Union[_types_pb2.Reentry, str]] = ..., lease: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., wait: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., max_hold: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., min_hold: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., feed: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., ordering: _Optional[_Union[_types_pb2.Ordering, str]] = ..., note: _Optional[str] = ..., traceparent: _Optional[str] = ..., command_id: _Optional[str] = ...) -> None: ...

class AcquireAllResponse(_message.Message):
    __slots__ = ["busy_key", "cycle", "grants", "holders", "holders_hidden", "outcome", "queue_length", "reason"]
    BUSY_KEY_FIELD_NUMBER: _ClassVar[int]
    CYCLE_FIELD_NUMBER: _ClassVar[int]
    GRANTS_FIELD_NUMBER: _ClassVar[int]
    HOLDERS_FIELD_NUMBER: _ClassVar[int]
    HOLDERS_HIDDEN_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    QUEUE_LENGTH_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    busy_key: str
    cycle: _containers.RepeatedCompositeFieldContainer[CycleStep]
    grants: _containers.RepeatedCompositeFieldContainer[_types_pb2.Grant]
    holders: _containers.RepeatedCompositeFieldContainer[_types_pb2.Holder]
    holders_hidden: bool
    outcome: _types_pb2.Outcome
    queue_length: int
    reason: _types_pb2.NotAcquiredReason
    def __init__(self, outcome: _Optional[_Union[_types_pb2.Outcome, str]] = ..., grants: _Optional[_Iterable[_Union[_types_pb2.Grant, _Mapping]]] = ..., reason: _Optional[_Union[_types_pb2.NotAcquiredReason, str]] = ..., busy_key: _Optional[str] = ..., holders: _Optional[_Iterable[_Union[_types_pb2.Holder, _Mapping]]] = ..., queue_length: _Optional[int] = ..., cycle: _Optional[_Iterable[_Union[CycleStep, _Mapping]]] = ..., holders_hidden: bool = ...) -> None: ...

class AcquireRequest(_message.Message):
    __slots__ = ["command_id", "feed", "key", "lease", "limit", "max_hold", "min_hold", "mode", "namespace", "new_owner", "note", "ordering", "owner", "reentry", "session_id", "traceparent", "wait", "waited_before"]
    COMMAND_ID_FIELD_NUMBER: _ClassVar[int]
    FEED_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    MAX_HOLD_FIELD_NUMBER: _ClassVar[int]
    MIN_HOLD_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    NEW_OWNER_FIELD_NUMBER: _ClassVar[int]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    ORDERING_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    REENTRY_FIELD_NUMBER: _ClassVar[int]
    SESSION_ID_FIELD_NUMBER: _ClassVar[int]
    TRACEPARENT_FIELD_NUMBER: _ClassVar[int]
    WAITED_BEFORE_FIELD_NUMBER: _ClassVar[int]
    WAIT_FIELD_NUMBER: _ClassVar[int]
    command_id: str
    feed: _duration_pb2.Duration
    key: str
    lease: _duration_pb2.Duration
    limit: int
    max_hold: _duration_pb2.Duration
    min_hold: _duration_pb2.Duration
    mode: _types_pb2.Mode
    namespace: str
    new_owner: bool
    note: str
    ordering: _types_pb2.Ordering
    owner: str
    reentry: _types_pb2.Reentry
    session_id: str
    traceparent: str
    wait: _duration_pb2.Duration
    waited_before: _duration_pb2.Duration
    def __init__(self, namespace: _Optional[str] = ..., key: _Optional[str] = ..., owner: _Optional[str] = ..., session_id: _Optional[str] = ..., mode: _Optional[_Union[_types_pb2.Mode, str]] = ..., limit: _Optional[int] = ..., reentry: _Optional[_Union[_types_pb2.Reentry, str]] = ..., lease: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., wait: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., max_hold: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., min_hold: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., feed: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., ordering: _Optional[_Union[_types_pb2.Ordering, str]] = ..., note: _Optional[str] = ..., traceparent: _Optional[str] = ..., command_id: _Optional[str] = ..., waited_before: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., new_owner: bool = ...) -> None: ...

class AcquireResponse(_message.Message):
    __slots__ = ["cycle", "grant", "holders", "holders_hidden", "outcome", "queue_length", "reason"]
    CYCLE_FIELD_NUMBER: _ClassVar[int]
    GRANT_FIELD_NUMBER: _ClassVar[int]
    HOLDERS_FIELD_NUMBER: _ClassVar[int]
    HOLDERS_HIDDEN_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    QUEUE_LENGTH_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    cycle: _containers.RepeatedCompositeFieldContainer[CycleStep]
    grant: _types_pb2.Grant
    holders: _containers.RepeatedCompositeFieldContainer[_types_pb2.Holder]
    holders_hidden: bool
    outcome: _types_pb2.Outcome
    queue_length: int
    reason: _types_pb2.NotAcquiredReason
    def __init__(self, outcome: _Optional[_Union[_types_pb2.Outcome, str]] = ..., grant: _Optional[_Union[_types_pb2.Grant, _Mapping]] = ..., reason: _Optional[_Union[_types_pb2.NotAcquiredReason, str]] = ..., holders: _Optional[_Iterable[_Union[_types_pb2.Holder, _Mapping]]] = ..., queue_length: _Optional[int] = ..., cycle: _Optional[_Iterable[_Union[CycleStep, _Mapping]]] = ..., holders_hidden: bool = ...) -> None: ...

class Blocker(_message.Message):
    __slots__ = ["ends_within", "kind", "message"]
    ENDS_WITHIN_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    ends_within: _duration_pb2.Duration
    kind: BlockerKind
    message: str
    def __init__(self, kind: _Optional[_Union[BlockerKind, str]] = ..., ends_within: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., message: _Optional[str] = ...) -> None: ...

class CycleStep(_message.Message):
    __slots__ = ["key", "namespace", "note", "owner_fingerprint"]
    KEY_FIELD_NUMBER: _ClassVar[int]
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    OWNER_FINGERPRINT_FIELD_NUMBER: _ClassVar[int]
    key: str
    namespace: str
    note: str
    owner_fingerprint: str
    def __init__(self, namespace: _Optional[str] = ..., key: _Optional[str] = ..., owner_fingerprint: _Optional[str] = ..., note: _Optional[str] = ...) -> None: ...

class JobResult(_message.Message):
    __slots__ = ["exit_code"]
    EXIT_CODE_FIELD_NUMBER: _ClassVar[int]
    exit_code: int
    def __init__(self, exit_code: _Optional[int] = ...) -> None: ...

class KeyAndMode(_message.Message):
    __slots__ = ["key", "limit", "mode"]
    KEY_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    key: str
    limit: int
    mode: _types_pb2.Mode
    def __init__(self, key: _Optional[str] = ..., mode: _Optional[_Union[_types_pb2.Mode, str]] = ..., limit: _Optional[int] = ...) -> None: ...

class KeyState(_message.Message):
    __slots__ = ["blockers", "fencing_token", "free", "holder_count", "holders", "kept_for", "key", "limit", "mode", "other_limit", "pinned", "queue_length", "waiters"]
    BLOCKERS_FIELD_NUMBER: _ClassVar[int]
    FENCING_TOKEN_FIELD_NUMBER: _ClassVar[int]
    FREE_FIELD_NUMBER: _ClassVar[int]
    HOLDERS_FIELD_NUMBER: _ClassVar[int]
    HOLDER_COUNT_FIELD_NUMBER: _ClassVar[int]
    KEPT_FOR_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    OTHER_LIMIT_FIELD_NUMBER: _ClassVar[int]
    PINNED_FIELD_NUMBER: _ClassVar[int]
    QUEUE_LENGTH_FIELD_NUMBER: _ClassVar[int]
    WAITERS_FIELD_NUMBER: _ClassVar[int]
    blockers: _containers.RepeatedCompositeFieldContainer[Blocker]
    fencing_token: int
    free: bool
    holder_count: int
    holders: _containers.RepeatedCompositeFieldContainer[_types_pb2.Holder]
    kept_for: _duration_pb2.Duration
    key: str
    limit: int
    mode: _types_pb2.Mode
    other_limit: int
    pinned: bool
    queue_length: int
    waiters: _containers.RepeatedCompositeFieldContainer[_types_pb2.WaiterInLine]
    def __init__(self, key: _Optional[str] = ..., free: bool = ..., mode: _Optional[_Union[_types_pb2.Mode, str]] = ..., fencing_token: _Optional[int] = ..., holders: _Optional[_Iterable[_Union[_types_pb2.Holder, _Mapping]]] = ..., queue_length: _Optional[int] = ..., kept_for: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., limit: _Optional[int] = ..., holder_count: _Optional[int] = ..., waiters: _Optional[_Iterable[_Union[_types_pb2.WaiterInLine, _Mapping]]] = ..., pinned: bool = ..., blockers: _Optional[_Iterable[_Union[Blocker, _Mapping]]] = ..., other_limit: _Optional[int] = ...) -> None: ...

class ReleaseRequest(_message.Message):
    __slots__ = ["command_id", "hold_id", "key", "namespace", "nested", "owner", "result", "undo"]
    COMMAND_ID_FIELD_NUMBER: _ClassVar[int]
    HOLD_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    NESTED_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    UNDO_FIELD_NUMBER: _ClassVar[int]
    command_id: str
    hold_id: str
    key: str
    namespace: str
    nested: bool
    owner: str
    result: JobResult
    undo: bool
    def __init__(self, namespace: _Optional[str] = ..., key: _Optional[str] = ..., owner: _Optional[str] = ..., hold_id: _Optional[str] = ..., command_id: _Optional[str] = ..., nested: bool = ..., undo: bool = ..., result: _Optional[_Union[JobResult, _Mapping]] = ...) -> None: ...

class ReleaseResponse(_message.Message):
    __slots__ = ["remaining_count"]
    REMAINING_COUNT_FIELD_NUMBER: _ClassVar[int]
    remaining_count: int
    def __init__(self, remaining_count: _Optional[int] = ...) -> None: ...

class RenewRequest(_message.Message):
    __slots__ = ["command_id", "hold_id", "key", "lease", "namespace", "owner"]
    COMMAND_ID_FIELD_NUMBER: _ClassVar[int]
    HOLD_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    command_id: str
    hold_id: str
    key: str
    lease: _duration_pb2.Duration
    namespace: str
    owner: str
    def __init__(self, namespace: _Optional[str] = ..., key: _Optional[str] = ..., owner: _Optional[str] = ..., hold_id: _Optional[str] = ..., lease: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., command_id: _Optional[str] = ...) -> None: ...

class RenewResponse(_message.Message):
    __slots__ = ["lease", "max_hold_remaining", "safety_margin", "waited"]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    MAX_HOLD_REMAINING_FIELD_NUMBER: _ClassVar[int]
    SAFETY_MARGIN_FIELD_NUMBER: _ClassVar[int]
    WAITED_FIELD_NUMBER: _ClassVar[int]
    lease: _duration_pb2.Duration
    max_hold_remaining: _duration_pb2.Duration
    safety_margin: _duration_pb2.Duration
    waited: _duration_pb2.Duration
    def __init__(self, lease: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., waited: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., max_hold_remaining: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., safety_margin: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ...) -> None: ...

class BlockerKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []
