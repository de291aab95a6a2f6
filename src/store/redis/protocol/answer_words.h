// SPDX-License-Identifier: Apache-2.0
//
// The format of the Lua scripts' responses. The result of one request is a row: a Redis array whose
// elements are called cells. This file has the codes that identify the kinds of row, and the
// position of each cell. scripting/words.cc gives the scripts the same constants, so that both
// sides use one definition.
//
// The rows from opened_slot_row on belong to the failover protocol. failover/recovery.h defines its
// terms: marker, incarnation, registry and replica list.
#pragma once

#include <cstddef>
#include <cstdint>

#include "absl/strings/string_view.h"

namespace holdfast::redis {

// The kind of a row: its first cell, or the row itself if it is just a number. In response to an
// acquire, a positive number alone is instead the token of a fresh grant.
namespace answer {
enum Code : int64_t {
  kDone = 1,            // of a whole call: the rows of its requests follow
  kGranted = 2,         // granted_row
  kBusy = 3,            // busy_row
  kReentryRefused = 4,  // the owner holds the key, and the request forbids reentry
  kReleased = 5,        // released_row; alone: the key is free at once
  kHoldGone = 6,        // gone_row; alone: the key is not held
  kRenewed = 7,         // renewed_row
  kNewIncarnation = 8,  // new_incarnation_row: the marker differs, so the call did nothing
  kInGrace = 9,         // in_grace_row
  kNoLock = 10,         // the key's value is not a lock
  kHoldIdInUse = 11,    // another owner has a hold with that id
  kNewerFormat = 12,    // of open.lua: the data's format is newer than FORMAT
  kTooManyCounts = 13,  // the owner's hold count is at its limit
  kOutOfMemory = 14,    // Redis is out of memory
  kForced = 15,         // forced_row
  // The owner holds the key in an incompatible mode, or the semaphore's limit differs:
  // mode_refused_row. Another owner's incompatible hold gives kBusy.
  kModeRefused = 16,
  kTooManyHolds = 17,                // the key's number of holds is at its limit
  kFreshlyGrantedBesideOthers = 18,  // fresh_row: granted; another daemon is first in the queue
  kDoneAndWatched = 19,              // kDone, and a key of the call is watched
  kRefused = 20,                     // refused_row
  kDoneBesideWatchers = 21,          // kDone, and only other keys are watched
};
}  // namespace answer

// The state of a key, which inspect.lua returns in place of a code. It also uses kNoLock and
// kRefused.
namespace key_state {
enum State : int64_t {
  kFree = 0,
  kHeld = 1,
  kDelayed = 2,   // not held, but in a minimum hold or release delay
  kReserved = 3,  // not held, but reserved for a waiter
};
}  // namespace key_state

// The cells of each kind of row, counted from 0 (in Lua from 1), and their types (answer_shape.h).
// A row with other cells is rejected.

inline constexpr size_t kCodeCell = 0;               // of every row but holder_row
inline constexpr absl::string_view kCodeOnly = "n";  // a row of nothing but its code

namespace done_row {  // of a call as a whole; a cell for each request follows
enum Cell : size_t { kNow = 1, kCells };
}

namespace new_incarnation_row {
enum Cell : size_t { kNow = 1, kGrace, kCells };
inline constexpr absl::string_view kShape = "ntt";
}  // namespace new_incarnation_row

namespace fresh_row {
enum Cell : size_t { kToken = 1, kCells };
inline constexpr absl::string_view kShape = "nk";
}  // namespace fresh_row

namespace granted_row {
enum Cell : size_t {
  kToken = 1,
  kHoldId,
  kOwnerCount,   // the count over all of the owner's holds
  kHoldCount,    // the count of this hold
  kLeaseLeft,    // ms
  kMaxHoldLeft,  // ms; -1: none
  kReplayed,     // the request was carried out before
  kMode,
  kMoreFit,      // further owners may join the key's holders
  kOthersFirst,  // another daemon is first in the queue
  kRevoked,      // a LossReason, or 0
  kHeldFor,      // ms
  kCells
};
inline constexpr absl::string_view kShape = "nksnnttbmbbnt";
}  // namespace granted_row

namespace busy_row {
enum Cell : size_t {
  kFreeIn = 1,  // ms until the key is free without a release; -1: unknown
  kHolders,     // some of the holders, each as a holder_row
  kMode,
  kHandedTo,  // the daemon whose waiter is to claim the key; empty: none
  kCells
};
inline constexpr absl::string_view kShape = "ntams";
}  // namespace busy_row

namespace in_grace_row {
enum Cell : size_t { kLeft = 1, kCells };
inline constexpr absl::string_view kShape = "nt";
}  // namespace in_grace_row

namespace mode_refused_row {  // as the key is held
enum Cell : size_t { kMode = 1, kLimit, kCells };
inline constexpr absl::string_view kShape = "nmn";
}  // namespace mode_refused_row

namespace released_row {
enum Cell : size_t {
  kOwnerCount = 1,  // the count that the owner has left
  kHoldCount,
  kFreed,      // the key, or a permit of it, can be granted now
  kKeptFor,    // ms for which the key stays blocked without a holder
  kHandedTo,   // as busy_row's
  kUnchanged,  // the release was done before, or there is nothing to undo
  kCells
};
inline constexpr absl::string_view kShape = "nnnbtsb";
}  // namespace released_row

namespace gone_row {
enum Cell : size_t { kHeld = 1, kOwnerCount, kCells };
inline constexpr absl::string_view kShape = "nbn";
}  // namespace gone_row

namespace renewed_row {
enum Cell : size_t { kLeaseLeft = 1, kMaxHoldLeft, kCells };  // ms; -1: none
inline constexpr absl::string_view kShape = "ntt";
}  // namespace renewed_row

// The cells that renew_batch.lua returns for each lock, in one flat list. A lock has none if the
// daemon's copy of its record (known_records.h) was correct.
namespace renewal_cell {
enum Cell : size_t {
  kWhich,  // the position of the renewal in the call, counted from 0
  kRow,    // three cells of a row: renewed_row, gone_row, refused_row, or a code and two 0
  // If the hold ends when its key expires, these cells let the daemon copy its record. Otherwise
  // they are 0.
  kGranted = 4,
  kLease,   // as in the record
  kFields,  // how many the lock has
  kCells
};
}  // namespace renewal_cell

namespace refused_row {
enum Cell : size_t { kWords = 1, kMaybeApplied, kCells };  // the server's error
inline constexpr absl::string_view kShape = "nsb";
}  // namespace refused_row

namespace forced_row {
enum Cell : size_t {
  kCount = 1,  // how many holds were affected
  kOverIn,     // ms until they have ended; -1: never
  kHolders,
  kMode,
  kMore,  // the hold after which to continue; empty: done
  kCells
};
inline constexpr absl::string_view kShape = "nntams";
}  // namespace forced_row

namespace report_row {
enum Cell : size_t {
  kToken = 1,
  kKeptFor,  // ms for which minimum holds and release delays block the key
  kHolders,
  kMode,
  kLimit,
  kHolds,        // how many there are
  kMore,         // the holder after which to continue; empty: done
  kKeptPermits,  // permits of ended holds that still count towards the limit
  kCells,
  kQueue = kCells,  // the wait queue's entries; not in a listing
  kCellsWithLine
};
inline constexpr absl::string_view kShape = "nktamnnsn";
inline constexpr absl::string_view kShapeWithLine = "nktamnnsna";
}  // namespace report_row

namespace holder_row {  // it has no code
enum Cell : size_t {
  kOwner,
  kHoldId,
  kSession,
  kCount,
  kNote,
  kHeldFor,       // ms; -1: unknown
  kExpiresIn,     // ms; -1: never
  kForeign,       // the holder is another program that writes such a hash itself
  kToken,         // the number of a permit, or 0
  kMaxHoldLeft,   // ms; -1: none
  kMinHoldLeft,   // ms
  kReleaseDelay,  // ms
  kCells
};
inline constexpr absl::string_view kShape = "sssnsttbkttt";
}  // namespace holder_row

namespace opened_slot_row {  // of open_slot.lua
enum Cell : size_t {
  kGrace = 1,  // ms that remain of the grace period
  kNow,
  kWhy,
  kMarker,
  kMarkerGone,  // the grace period is for a slot that has lost its keys while no server lost any
  kCells
};
inline constexpr absl::string_view kShape = "nttssb";
}  // namespace opened_slot_row

namespace opened_row {  // of open.lua
enum Cell : size_t {
  kGrace = 1,
  kNow,
  kWhy,
  kMarker,
  kEarly,       // the grace period may end early
  kUpToDate,    // the daemon's registry entry was there, and as new as the data
  kAge,         // ms since replicas were last listed: the data's age
  kBlind,       // ms for which unlisted replicas may have recent data
  kReplicas,    // those that were listed lately, before this call
  kMaxLease,    // ms: the greatest --max-lease among the daemons
  kAnnouncing,  // ms until the other daemons have read this daemon's greater --max-lease
  kKnownLease,  // ms: the greatest --max-lease that all daemons know until then
  kConnected,   // how many replicas are connected
  kResets,      // how often the replica list has been reset
  kRoster,      // a roster_row
  kCells
};
inline constexpr absl::string_view kShape = "nttssbbttatttnna";
}  // namespace opened_row

namespace registry_row {  // of registry.lua; most cells are as in opened_row
enum Cell : size_t {
  kNow = 1,
  kGrace,
  kEarly,
  kBlind,
  kReplicas,
  kMaxLease,
  kConnected,
  kResets,
  kResetWanted,  // the number of the reset that some daemon waits for
  kRoster,
  kCells
};
inline constexpr absl::string_view kShape = "nttbtatnnna";
}  // namespace registry_row

namespace roster_row {  // of roster.lua; times are the server's
enum Cell : size_t {
  kWanted,  // down to kKeeps, as in Roster::Response
  kConfirmed,
  kVouchedUntil,
  kEntries,  // names and reports by turns; names with one report may be joined by spaces
  kNumber,
  kKeeps,
  kToken,   // the last fencing token
  kKeptAt,  // the rest are fields of the state (key_layout.h)
  kKeptUntil,
  kProtected,
  kAwaited,
  kCells
};
inline constexpr absl::string_view kShape = "tttatbkttts";
}  // namespace roster_row

namespace met_row {  // of meet.lua
enum Cell : size_t {
  kIntactFor = 1,  // ms in which the server has lost no data
  kLosses,         // its flush statistics (losses.lua)
  kMaxLease,       // ms: the greatest --max-lease among the daemons
  kUnregistered,   // a daemon of a release without shard registries may be running
  kDoubt,          // why a server that hides an id may have lost data just now; or empty
  kNow,
  kInfoCalls,  // from its command statistics; like a token, it may need more than 32 bits
  kCells
};
inline constexpr absl::string_view kShape = "ntstbstk";
}  // namespace met_row
namespace shard_row {  // of check_shard.lua
enum Cell : size_t { kNow = 1, kComplete, kToken, kCells };
inline constexpr absl::string_view kShape = "ntbk";
}  // namespace shard_row

static_assert(shard_row::kShape.size() == shard_row::kCells);
static_assert(met_row::kShape.size() == met_row::kCells);
static_assert(new_incarnation_row::kShape.size() == new_incarnation_row::kCells);
static_assert(fresh_row::kShape.size() == fresh_row::kCells);
static_assert(granted_row::kShape.size() == granted_row::kCells);
static_assert(busy_row::kShape.size() == busy_row::kCells);
static_assert(in_grace_row::kShape.size() == in_grace_row::kCells);
static_assert(mode_refused_row::kShape.size() == mode_refused_row::kCells);
static_assert(released_row::kShape.size() == released_row::kCells);
static_assert(gone_row::kShape.size() == gone_row::kCells);
static_assert(renewed_row::kShape.size() == renewed_row::kCells);
static_assert(refused_row::kShape.size() == refused_row::kCells);
static_assert(forced_row::kShape.size() == forced_row::kCells);
static_assert(report_row::kShape.size() == report_row::kCells);
static_assert(holder_row::kShape.size() == holder_row::kCells);
static_assert(opened_row::kShape.size() == opened_row::kCells);
static_assert(opened_slot_row::kShape.size() == opened_slot_row::kCells);
static_assert(registry_row::kShape.size() == registry_row::kCells);
static_assert(report_row::kShapeWithLine.size() == report_row::kCellsWithLine);

}  // namespace holdfast::redis
