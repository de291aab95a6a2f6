// SPDX-License-Identifier: Apache-2.0
//
// The inputs of the Lua scripts: the positions of keys and arguments, and the codes of operations.
// scripting/words.cc gives the scripts the same constants, so that both sides use one definition.
//
// failover/recovery.h defines the terms of the failover protocol: marker, opening, incarnation,
// registry and replica list. In the comments on arguments, "it" is the calling daemon unless they
// name a server. kCautious is its cautious time (failover/cautious_clock.h).
#pragma once

#include <cstddef>

#include "absl/strings/string_view.h"

namespace holdfast::redis {

// KEYS, counted from 1. Most scripts have the key #state (key_layout.h) first. meet.lua has #node
// in its place, and a shard's scripts have #shard. inspect.lua, renew_migrating.lua and
// directory.lua have no such key, nor has publish.lua in a cluster.
namespace call_key {
enum Position : size_t { kState = 1, kFirstLock };
}
// Of open.lua and registry.lua.
namespace registry_key {
enum Position : size_t { kDaemons = call_key::kState + 1, kReplicas, kEnd };
}

// ARGV, counted from 1. A script whose positions begin at kNext has the marker first, as the
// connection last saw it: the server's incarnation, '/', and the start time of the last grace
// period. open.lua, open_slot.lua and meet.lua get only the incarnation there.
namespace call_arg {
enum Position : size_t { kMarker = 1, kNext };
}
// Of apply.lua, apply_general.lua, acquire_one.lua, release_one.lua and handoff.lua.
namespace apply_arg {
enum Position : size_t {
  // One MessagePack string, because each argument costs Redis about as much as a command:
  //  * the offset of the trailer, and the value that calm() in fast.lua expects;
  //  * the request_values of each request;
  //  * the trailer, which only some paths read: the cautious time, the daemon's name, what turns a
  //  lock's key into
  //    that of its wait queue (a prefix, and where to cut the key), the key of the daemons'
  //    heartbeats, and the marker.
  kRequests = 1,
  kEnd
};
}
namespace beat_arg {
enum Position : size_t { kInstance = call_arg::kNext, kEnd };
}
namespace watch_arg {
enum Position : size_t { kSpan = call_arg::kNext, kEnd };  // ms
}
namespace force_arg {
enum Position : size_t {
  kHoldId = call_arg::kNext,  // empty: all of the key
  kImmediate,                 // kYes: the holds end now
  kWithin,                    // ms after which they end at the latest; empty: no limit
  kAfter,                     // the hold after which to continue, from the last response; or empty
  kRevocation,                // the op id that records the reason
  kEpoch,                     // holds of a greater epoch are left alone; or empty
  kCautious,
  kEnd
};
}
namespace open_arg {
enum Position : size_t {
  kNoGrace = call_arg::kNext,  // kYes: the operator vouches that no lock is in use
  kLeft,                       // ms since this daemon last wrote its entry under kLastMarker
  kToken,                      // the greatest fencing token that it has seen
  kInstance,                   // the daemon's name in the registry
  kAddress,                    // of the server, as its primary had it listed
  // Ms since 1970 by the previous server's clock. Empty: there was none. kYes: the daemon has found
  // that the two agree.
  kClock,
  kLastMarker,  // that this daemon used last, with its opening; or empty
  kMaxLease,    // ms: the greatest --max-lease among the daemons under that marker
  kHoldsFor,    // ms until the last lease ends that it has granted or renewed
  kReset,       // the last reset of the replica list that it made under that marker; 0: none
  kEpoch,       // the sentinels' configuration epoch; empty: not known
  kSameFor,     // ms for which a server that hides an id has been the same; empty: its ids show it
  kReplicas,    // how many a server without a replication id reports to a new connection; or empty
  kMayLag,      // kYes: this daemon has not waited for a replica that was once reported
  kCautious,
  kEnd
};
}
namespace registry_arg {
enum Position : size_t {
  kInstance = call_arg::kNext,
  kReclaimed,   // kYes: its earlier holds are reclaimed or have ended
  kLeaves,      // it signs off, and its last lease ends in so many ms; or empty
  kReset,       // it resets the replica list, unless the reset of this number was made; 0: no
  kWantsReset,  // it asks the other daemons for the reset of this number; 0: no
  kCautious,
  kKeeps,  // this and the next six are a Roster::Request
  kHasKept,
  kReads,
  kConfirms,
  kReport,
  kEndsWith,
  kAwaited,
  kMinimumHold,  // ms until the last minimum hold ends that it has not declared yet; 0: none
  kToken,        // the greatest that it knows
  kEnd
};
}
// Of open_slot.lua and meet.lua, for a cluster. Times are ms, and empty if unknown or never.
namespace slot_arg {
enum Position : size_t {
  kNodeIntactFor = call_arg::kNext,  // since this server may last have lost data
  kIntactFor,                        // the same for any server of the cluster
  kLosses,                           // this server's flush statistics, from meet.lua
  kLostFor,                          // since locks may have been lost while the slot moved
  kSeen,                             // since it last saw the slot's marker somewhere
  kVouched,   // since an operator or the shard vouched that no lost lock is in use
  kToken,     // the greatest fencing token that it has seen
  kMaxLease,  // the greatest --max-lease among the daemons
  kCautious,
  kProtectedFor,  // what remains of a grace period that the shard's roster has ended
  kInfoCalls,     // as in meet_arg
  kVouchedAt,     // the server's time at kVouched, without the forward steps since
  kEnd
};
}
namespace meet_arg {
enum Position : size_t {
  kKnownFor = call_arg::kNext,  // since the server may last have lost data, as this daemon knows it
  kLosses,                      // the server's flush statistics at that time
  kInfoCalls,                   // NodeHistory::least_info_calls()
  kPromoted,                    // kYes: the server was a replica
  kLacksGrant,                  // kYes: the server lacks the last grant that it made to this daemon
  kSameFor,                     // these three as in open_arg
  kReplicas,
  kMayLag,
  kEnd
};
}
namespace shard_arg {  // of check_shard.lua
enum Position : size_t { kSlots = call_arg::kNext, kTrusted, kCautious, kEnd };
}
namespace inspect_arg {
enum Position : size_t {
  kMaxHolders = 1,  // to return for each key
  kState,           // the key of the state
  kCautious,
  kEndOfList,
  // For one key alone:
  kAfter = kEndOfList,  // the holder after which to continue; empty: from the start
  kQueue,               // the key of its wait queue
  kAlive,               // the key of the daemons' heartbeats
  kEnd
};
}
namespace renew_arg {
enum Position : size_t {
  // Both in MessagePack. The value that calm() expects, the time that the server's clock should
  // show (ms; 0: unknown), the cautious time, and the renew_values of each hold.
  kKnown = call_arg::kNext,
  kRest,  // the renew_rest of each hold, which the fast path does not read
  kEnd
};
}  // namespace renew_arg
namespace renew_migrating_arg {
enum Position : size_t { kOwner = 1, kHoldId, kWho, kLease };
}

// The values that renew_arg::kKnown has for each hold. known_records.h says when a record is known.
namespace renew_value {
enum Position : size_t {
  kHold,  // the name of its field (key_layout.h)
  // Nil unless its record is known:
  kKnown,   // the record
  kTill,    // the new deadline; nil: that of the previous hold
  kFields,  // how many fields the lock has; nil: as many as the previous one
  kCount
};
}  // namespace renew_value
namespace renew_rest {
enum Position : size_t {
  kOwner,
  kLease,        // ms. Nil if the record is known, as is the next
  kWho,          // epoch, byte 31, session
  kAgreedCount,  // RenewOp::agreed; nil without it, as is the next
  kAgreedToken,
  kCount
};
}  // namespace renew_rest

inline constexpr absl::string_view kYes = "1";

// ---- The requests of apply.lua ----

namespace op_kind {
enum Kind : int64_t {
  // The operations of an AcquireOp, in the order of AcquireOp::Operation.
  kAcquire,
  kProbe,
  kReplay,
  kTakeOver,
  kReclaim,
  kRelease,       // one count
  kReleaseAgain,  // the same, unless it may have been done before
  kReleaseHold,   // all counts
  kUndo,
  kPassOn,
};
}  // namespace op_kind

// The values that apply_arg::kRequests has for each request. They are sent in the form in which the
// fast paths use them, because joining or converting a value in Lua costs more than sending it. A
// value that does not apply, or is false, is nil.
namespace request_value {
enum Position : size_t {
  kOwner,
  kHoldField,  // the names of the hold's fields (key_layout.h)
  kOpsField,
  kOp,     // the op id and byte 31; empty if there is none
  kTerms,  // an acquire's record, from the byte 31 after the time of the grant; a release's
           // epoch, byte 31 and session
  kLease,  // ms
  kNote,
  kOthersWait,  // true
  kKind,        // op_kind
  kQueue,       // QueueAction
  kHandoff,     // true: FollowsRelease() holds for the next request
  kWhoLength,   // of the epoch, byte 31 and session at the end of an acquire's kTerms
  // A map, which adds to the request's table in general.lua. An acquire that has one takes the
  // general path. OptionsOf() in apply_codec.cc has its keys.
  kOptions,
  kCount
};
}  // namespace request_value

}  // namespace holdfast::redis
