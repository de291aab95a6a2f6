// SPDX-License-Identifier: Apache-2.0
//
// What the scripts are asked: keys, arguments, and the letters of kinds. words.cc says by which
// names the scripts know them.
#pragma once

#include <cstddef>

#include "absl/strings/string_view.h"

namespace holdfast::redis {

// KEYS, counted from 1. All scripts but inspect.lua have the state first.
namespace call_key {
enum Place : size_t { kState = 1, kFirstLock };
}
// Of open.lua and registry.lua.
namespace registry_key {
enum Place : size_t { kDaemons = call_key::kState + 1, kReplicas, kEnd };
}

// ARGV, counted from 1. All scripts but inspect.lua have the marker first, as the connection saw
// it: the server's incarnation, '/', and which grace period was the last to open.
namespace call_arg {
enum Place : size_t { kMarker = 1, kNext };
}
namespace apply_arg {
enum Place : size_t {
  // All in one, in MessagePack: an argument each would cost Redis about as much as the work.
  // CalmOf() the marker; the op_values of the first operation; the marker; the daemon's life; the
  // op_values of the others.
  kOps = 1,
  kEnd,
  kLife = call_arg::kNext  // where the script puts that; the marker is where others have it
};
}
namespace beat_arg {
enum Place : size_t { kLife = call_arg::kNext, kEnd };
}
namespace watch_arg {
enum Place : size_t { kSpan = call_arg::kNext, kEnd };  // ms
}
namespace force_arg {
enum Place : size_t {
  kHoldId = call_arg::kNext,  // empty: all of the key
  kImmediate,                 // kYes: they are over now
  kWithin,                    // ms until they are over at the latest; empty: when they are
  kAfter,                     // the hold after which to go on, as the last answer said; or empty
  kRevocation,                // the op id that records the reason
  kEpoch,                     // holds of a greater epoch are left alone; or empty
  kEnd
};
}
namespace open_arg {
enum Place : size_t {
  kNoGrace = call_arg::kNext,  // kYes: nobody holds, says the operator
  kLeft,                       // ms since this daemon last wrote its entry under kLastMarker
  kToken,                      // the greatest that it has seen
  kLife,                       // of the daemon
  kAddress,                    // of the server, as its primary had it listed
  kClock,       // ms since 1970 by the clock of the server before; empty: there was none
  kLastMarker,  // that this daemon used last, with its opening; or empty
  kMaxLease,    // ms: the greatest among the daemons under that marker
  kHoldsFor,    // ms until the last lease ends that it has granted or renewed
  kReset,       // the last reset of the replica list that it made under that marker; 0: none
  kEpoch,       // the sentinels' configuration epoch; empty: not known
  kSameFor,     // ms for which a server that hides an id has been the same; empty: its ids show it
  kEnd
};
}
namespace registry_arg {
enum Place : size_t {
  kLife = call_arg::kNext,
  kReclaimed,   // kYes: what it held before this grace period stands here again, or is over
  kLeaves,      // ms until it holds nothing any more; empty: it stays
  kReset,       // it resets the replica list, unless the reset of this number was made; 0: no
  kWantsReset,  // it asks the other daemons for the reset of this number; 0: no
  kEnd
};
}
// Of open_slot.lua and meet.lua, for a cluster. Times are ms; empty: it is not known, or was not.
namespace slot_arg {
enum Place : size_t {
  kNodeWholeFor = call_arg::kNext,  // so long this server has lost no data,
  kWholeFor,                        // and no other of the cluster
  kLosses,                          // of this server, as meet.lua said
  kLostFor,                         // since locks may have been lost while the slot moved
  kSeen,                            // since it last saw the slot's marker somewhere
  kVouched,                         // since the operator vouched that nobody holds
  kToken,                           // the greatest that it has seen
  kMaxLease,                        // ms: the greatest among the daemons
  kEnd
};
}
namespace meet_arg {
enum Place : size_t {
  kKnownFor = call_arg::kNext,  // so long this daemon knows that the server has lost no data,
  kLosses,                      // and with which losses
  kPromoted,                    // kYes: it was a replica
  kEnd
};
}
namespace shard_arg {  // of check_shard.lua
enum Place : size_t { kSlots = call_arg::kNext, kTrusted, kEnd };
}
namespace look_arg {
enum Place : size_t {
  kMaxHolders = 1,  // of a key, in the answer
  kState,           // the key of the state
  kEndOfList,
  // For one key alone:
  kAfter = kEndOfList,  // the holder after whom to go on, as the last answer said; empty: the first
  kLine,                // the keys of its line,
  kAlive,               // and of who is alive
  kEnd
};
}
namespace renew_arg {
enum Place : size_t {
  kOps = call_arg::kNext,  // renew_value after renew_value, in MessagePack
  kRest,                   // and so renew_rest after renew_rest
  kFrom,  // what the server's clock should say, ms: kTill is counted from then; 0: not known
  kEnd
};
}  // namespace renew_arg
// Of renew_alone.lua.
namespace renew_alone_arg {
enum Place : size_t { kOwner = 1, kHoldId, kWho, kLease };
}

// Of each lock that renew.lua is about.
namespace renew_value {
enum Place : size_t {
  kHold,  // the name of its field (key_layout.h)
  // Where its record is known as a renewal has left it:
  kKnown,   // the record,
  kTill,    // the new deadline; none: that of the one before,
  kFields,  // and how many the lock had; the same
  kCount
};
}  // namespace renew_value
// And what else the script wants to know where those do not do.
namespace renew_rest {
enum Place : size_t {
  kOwner = 1,
  kLease,  // ms, in digits; none where the record is known, and so is the next
  kWho,    // epoch, byte 31, session
  kEnd
};
inline constexpr absl::string_view kOneOfSeveral = "m";  // before the lease: the hold probably is
// Before all that, and after an "m" that says nothing else: what several stores agree on. Its token
// and its count follow, each ended by a comma.
inline constexpr absl::string_view kAgreed = "a";
}  // namespace renew_rest

inline constexpr absl::string_view kYes = "1";

// ---- The operations of apply.lua: so many values of each, one operation after the other ----

namespace op_kind {
inline constexpr absl::string_view kAcquire = "a";
inline constexpr absl::string_view kReleaseOne = "o";    // one count
inline constexpr absl::string_view kReleaseAgain = "O";  // the same, if it was not done before
inline constexpr absl::string_view kReleaseHold = "l";   // all counts of the hold
inline constexpr absl::string_view kUndo = "u";          // an acquire, as if it had never been
inline constexpr absl::string_view kPassOn = "n";        // look after the line
// To common_watch.lua only:
inline constexpr absl::string_view kForce = "f";  // an operator ends holds at once
inline constexpr absl::string_view kOther = "r";  // nothing that ends a hold before its time
}  // namespace op_kind

// As the common cases need them: whatever Lua puts together or converts costs more than to send it.
namespace op_value {
enum Place : size_t {
  kOwner,
  kHold,   // the name of its field (key_layout.h)
  kOps,    // and of that of its ops
  kWho,    // of a release: epoch, byte 31, session. Of an acquire: the hold's record from the byte
           // 31 after the time of the grant on; its lease and max hold are what was asked for, or,
           // with a lease_mark, the lease is kShort's
  kOpId,   // so that a repetition is known; empty: it need not be. Of an acquire with a byte 31
  kShort,  // a number. Of an acquire: the lease in ms, where a key that nobody has is taken by
           // writing just that down; minus the lease for the other short paths (IsPlain); else
           // 0. Of a release: 1 where FollowsRelease() what comes next
  // Of an ordinary acquire that has a call for itself: its grant as the daemon expects it. Then
  // kWho is the whole record. Else they are nil.
  kEnds,   // the lease
  kFresh,  // the token
  kKind,   // op_kind. What such a call needs ends in front of it
  kFlags,  // of an acquire, and so is the note: flag
  kNote,
  kCount
};
}
// Of what looks after a line.
namespace pass_on_value {
enum Place : size_t {
  kNumber = op_value::kOwner,  // of the place
  kHow,                        // pass_on
  kDaemon,
  kEnd
};
}

// What an acquire asks for beyond its numbers. FlagsOf() writes them in this order, with the
// mode_mark (key_layout.h) in front of kDelay.
namespace flag {
inline constexpr char kRefuseReentry = 'r';
inline constexpr char kOnlyReentry = 'o';
inline constexpr char kVouched = 'V';
inline constexpr char kReplayOnly = 'R';
inline constexpr char kWillWait = 'w';
inline constexpr char kEnters = 'e';  // stands in line
inline constexpr char kOthersWait = 't';
inline constexpr char kGoesToEnd = 'Z';   // of the line
inline constexpr char kLeaves = 'L';      // the line
inline constexpr char kPlace = 'F';       // and the number of its FIFO place
inline constexpr char kWaited = 'B';      // and since how many ms, where not from now on
inline constexpr char kUntold = 'q';      // who watches is not told
inline constexpr char kWillAgree = 'A';   // on the token, before others join
inline constexpr char kDelay = 'D';       // and the release delay, ms
inline constexpr char kReclaim = 'C';     // and how often it is held,
inline constexpr char kUnderToken = 'T';  // and the token
}  // namespace flag

// The flags, as FlagsOf() writes them, that a short acquire (op_value::kShort) may have, beside
// none at all. Any other order would be right, and slow.
namespace short_flags {
inline constexpr absl::string_view kWait = "w";
inline constexpr absl::string_view kEnter = "we";
inline constexpr absl::string_view kWaitOthers = "wt";
inline constexpr absl::string_view kEnterOthers = "wet";
}  // namespace short_flags

namespace pass_on {
inline constexpr absl::string_view kLeave = "e";       // the place is given up
inline constexpr absl::string_view kLeaveAll = "a";    // all of the daemon's are
inline constexpr absl::string_view kWriterGone = "x";  // it waits no more for all to have left
inline constexpr absl::string_view kUnclaimed = "u";   // it did not claim the key
}  // namespace pass_on

}  // namespace holdfast::redis
