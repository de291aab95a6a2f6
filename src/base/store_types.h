// SPDX-License-Identifier: Apache-2.0
//
// The requests that the engine sends to a store, and the store's responses and events. Their
// comments are the specification that every store implements. src/store/store.h has the general
// guarantees.
//
// An owner's *ownership* of a key lasts from its first grant to its last release, and has one
// fencing token. It consists of one *hold* for each session through which the owner acquired the
// key. Each re-entry adds a *count* to a hold. An *op id* identifies a command, so that the store
// can recognize a retry.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "src/base/hold_terms.h"
#include "src/base/key_news.h"
#include "src/base/names.h"

namespace holdfast {

// Identifies a hold and its holder. A store changes a hold only if owner, hold_id and session match
// its record and the epoch is not below the record's. An acquire, reclaim or renewal raises the
// record's epoch to its own, which fences out the previous daemon (src/base/epoch.h).
struct HoldRef {
  KeyName name;
  SharedText owner;
  SharedText hold_id;
  SharedText session;  // empty: a sessionless lock
  uint64_t epoch = 1;  // below kMaxEpoch; grows with each resume
};

// An entry in a key's wait queue, which all daemons on a store share.
struct Place {
  SharedText daemon;  // the waiter's daemon, whose id changes at a restart; empty: no entry
  // A FIFO waiter has its own number, chosen by its daemon. All barging (non-FIFO) waiters of a
  // daemon share the number 0.
  uint64_t number = 0;
  friend bool operator==(const Place&, const Place&) = default;
};

// ---- Requests -------------------------------------------------------------

// What a request to acquire does in its key's wait queue, which all daemons share. "Busy" and
// "Granted" name the response. Each action includes what the one above it does when the response is
// Busy.
enum class QueueAction {
  kNone,     // no request waits for the key at this daemon
  kWait,     // Busy: the next release is announced. The daemon waits without an entry
  kEnqueue,  // Busy: `place` is added to the queue, unless it is there
  kDequeue,  // `place` is in the queue. Granted: it is removed
  kRequeue,  // `place` is in the queue, for several waiters. Granted: it moves to the end
};

inline bool Waits(QueueAction action) { return action >= QueueAction::kWait; }
inline bool Enqueues(QueueAction action) { return action >= QueueAction::kEnqueue; }
inline bool Dequeues(QueueAction action) { return action >= QueueAction::kDequeue; }

// The five operations of an AcquireOp. Each first raises the owner's hold in this session to the
// request's epoch, and responds with HoldGone if that hold has a greater one.
namespace operation {

// What the two operations that can add a count have in common.
//  * `op_id` is among the ops that the owner's hold of this session remembers: nothing changes,
//    Granted{replayed}. Another daemon may have run a sessionless command, under another hold id.
//    After this response, no attempt undoes that grant.
//  * Held by `owner`: its hold in this session, whatever its id, gets one more count and at least
//    this lease. Without such a hold a new one joins. The token stays.
//  * Held by `owner` in another mode: SHARED re-enters an EXCLUSIVE hold, which stays EXCLUSIVE.
//    Every other pair is ModeRefused, as is a PERMIT whose limit differs from the key's.
struct Attempt {
  QueueAction queue = QueueAction::kNone;
  Place place = {};             // needed from kEnqueue on, and for every FIFO request
  absl::Duration waited = {};   // a new entry goes in front of those that have waited less
  bool others_wait = false;     // Granted: the release of the new ownership is announced
  bool refuse_reentry = false;  // held by `owner`: ReentryRefused, and nothing changes
  bool silent = false;          // watchers get no event for the grant; a TellOp may follow
  // The daemon serves a hold of `owner` to a connected client. Without that proof, a store may
  // refuse to add to a hold that it has restored, because that hold's release may have been lost.
  bool owner_holds = false;
};

// Acquires the key, or re-enters it.
//  * Free: a new ownership with a new token, and a hold with `hold_id`.
//  * Held by others: SHARED joins SHARED and gets its token. PERMIT joins while fewer owners than
//    the limit hold, and gets a token of its own. Otherwise Busy; only the wait queue changes.
//  * For kWriterPatience after a waiting request for another mode got Busy, only a FIFO
//    request whose entry is first in the queue joins.
//  * A FIFO request neither acquires nor joins a key while another daemon's entry is first. Busy
//    names that daemon, and a free key is reserved for it. Each daemon orders its own waiters.
//  * Nor does a barging PERMIT that enqueues join, once that entry is kBargingPatience old.
struct Acquire : Attempt {
  // SHARED, on one server of a Redlock: no owner joins a new ownership until a quorum has agreed on
  // its token (RenewOp::agreed). Granted::more_fit says whether that has happened.
  bool will_agree = false;
};

// Re-enters the key if `owner` holds it, and never starts an ownership: any other key is Busy,
// without holders if it is free. This lets a re-entry pass the waiters in front of it.
struct Probe : Attempt {
  // The daemon has seen the owner's hold since the last data loss, so the stored hold is not stale
  // and may be re-entered during a grace period.
  bool vouched = false;
};

// Reads a grant again, and changes no count or lease. Granted{replayed} if the owner's hold in this
// session remembers `op_id` or has `hold_id`; otherwise HoldGone.
struct Replay {};

// A Replay for a resumed session, whose client states that it still has the hold. So it is served
// during a grace period, too. The raised epoch fences out the previous daemon.
struct TakeOver {};

// Restores a hold after the store lost data (StoreEvent::kForgot), as its daemon knows it. The
// response is Granted{replayed} or HoldGone.
//  * It restores only during a grace period, in which nothing else is granted.
//  * Stored holds that leave no room are removed if their tokens are smaller, because that data is
//    older than this hold. A foreign lock, or a token that is not smaller, stays.
//  * A permit always has room: the limit binds only new grants.
struct Reclaim {
  int64_t token = 0;
  uint32_t count = 1;  // of this hold
  // For a session, in place of `op_id`: recent ops that `count` includes, at most kOpsPerHold. The
  // hold remembers them, so a retry is not counted again. A hold that is still there but lacks one
  // of them gets at least `count`.
  std::vector<SharedText> ops = {};
};

}  // namespace operation

// A request whose successful response is a grant. `operation` says what the store does for it. The
// terms apply to a new hold, except that the mode and the limit also decide a re-entry.
struct AcquireOp : HoldTerms {
  using Operation = std::variant<operation::Acquire, operation::Probe, operation::Replay,
                                 operation::TakeOver, operation::Reclaim>;

  HoldRef hold;  // hold.hold_id: the id of a new hold
  Operation operation;
  absl::Duration lease;
  absl::Duration max_hold = absl::InfiniteDuration();  // of a new hold
  // How long the key stays blocked if the hold expires or is released with kAll.
  absl::Duration release_delay;
  SharedText op_id;
  // The age of a hold that this request restores or copies. The new hold continues it.
  absl::Duration held_for;
  // PERMIT: the limit need not be the key's. The request joins while fewer permits are taken than
  // its own limit, which then becomes the key's. A re-entry or a reclaim leaves the key's limit.
  bool own_limit = false;

  // Null if it is another operation.
  template <typename Kind>
  const Kind* as() const {
    return std::get_if<Kind>(&operation);
  }
  template <typename Kind>
  bool is() const {
    return std::holds_alternative<Kind>(operation);
  }
  // Null unless it is an Acquire or a Probe.
  const operation::Attempt* attempt() const {
    if (is<operation::Acquire>()) return as<operation::Acquire>();
    return as<operation::Probe>();
  }
  operation::Attempt* attempt() {
    return const_cast<operation::Attempt*>(std::as_const(*this).attempt());
  }
  // Whether it is a Replay or a TakeOver.
  bool replays() const { return is<operation::Replay>() || is<operation::TakeOver>(); }
  // Whether the hold is known to be valid, so that a grace period does not refuse the request.
  bool passes_grace() const {
    const auto* const probe = as<operation::Probe>();
    return probe != nullptr ? probe->vouched
                            : is<operation::TakeOver>() || is<operation::Reclaim>();
  }
};

// How much of a hold a ReleaseOp releases.
enum class ReleaseKind {
  kOne,  // one count
  kAll,  // The whole hold, as an abnormal end: its session ended, or its loss was acknowledged.
  // Reverts an acquire whose response was lost or came too late. If the hold remembers `op_id`, it
  // loses one count and forgets that op, so that the command can run again. Otherwise nothing
  // changes. No minimum hold applies.
  //
  // For a sessionless lock, hold.hold_id names the attempt, and a grant that another attempt made
  // or received stays. In a resumable session, the last count goes only if hold.hold_id names the
  // hold: a renewal (RenewOp::agreed) may have removed the count of a re-entry and kept its op.
  kUndo,
};

// Releases a hold or one count of it. The response is Released, or HoldGone if there is no such
// hold.
//  * When the owner's count reaches 0, what it held is free. A minimum hold or release delay can
//    block it for longer: the key (EXCLUSIVE), the key for all but readers (SHARED), or one permit.
//  * kOne with an `op_id` that the hold remembers changes nothing, and is Released again.
//  * A key that is now wholly free is reserved for the first entry of its wait queue. If the next
//    request is an AcquireOp of the same key (FollowsRelease), that is applied atomically with the
//    release instead.
struct ReleaseOp {
  HoldRef hold;
  ReleaseKind kind = ReleaseKind::kOne;
  SharedText op_id;
  // kOne: an earlier copy may have been applied. If the hold has forgotten ops, the store cannot
  // tell, and changes nothing. At worst a count then stays until the lease ends.
  bool repeated = false;
  // kAll: its client is only absent, and may have moved to another daemon. A server that may have
  // been replaced would not show that, so it treats the hold as one that has just expired.
  bool timed_out = false;
};

// Changes a key's wait queue. If the key is free, it goes to the next entry. The response is
// Released.
struct PassOnOp {
  enum class Kind {
    kWriterGone,  // the request that waited for another mode has gone, so readers may join again
    kLeave,       // removes the entry, and includes kWriterGone
    kLeaveAll,    // the same for every entry of its daemon
    // The key was reserved for the entry's daemon some time ago. If that could still acquire or
    // join the key, it is skipped until its next heartbeat.
    kUnclaimed,
  };
  KeyName name;
  Place place;
  Kind kind = Kind::kLeave;
};

// An opaque hint that a store returns with a grant or renewal, and gets back with the next renewal
// to make that cheaper. It may be stale. All zeros means none.
using RenewalNote = std::array<uint64_t, 2>;

// What a quorum has agreed on for one hold.
struct Agreed {
  int64_t token = 0;
  uint32_t count = 1;
};

// Moves a hold's deadline to now + lease, but never back and never past its max hold.
struct RenewOp {
  HoldRef hold;
  absl::Duration lease;
  Mode mode = Mode::kExclusive;  // a hint that saves the store time
  // Overwrites the hold's count and its ownership's token (0: keep the token), as a quorum has
  // agreed on them. No later ownership of any key gets a smaller token. A PERMIT takes only the
  // count. The engine also uses this to restore a count that a failover has lost.
  std::optional<Agreed> agreed = std::nullopt;
  RenewalNote note = {};
};

// Ends the hold `hold_id` regardless of its owner, or all holds of the key if that is empty.
//  * Not `immediate`: each hold lasts until its current deadline, which becomes its max hold.
//    Foreign locks and minimum holds stay as they are.
//  * `immediate`: each hold ends now, with its minimum hold and release delay. For all holds of the
//    key, so do a foreign lock and the delays of earlier holds.
struct ForceOp {
  KeyName name;
  SharedText hold_id;
  bool immediate = false;
  // Not `immediate`: each hold also ends within this time. It removes the extension that a renewal
  // gave to a lost hold.
  absl::Duration within = absl::InfiniteDuration();
  // Not `immediate`: recorded in holds of resumable sessions, and reported by Granted::revoked.
  LossReason reason = LossReason::kForced;
  // Set by a daemon that revokes a hold of its own: nothing happens if the hold has a greater
  // epoch.
  std::optional<uint64_t> epoch = std::nullopt;
};

// A store records a revocation among the hold's op ids, as this prefix and the reason's number.
// Older releases read it as an op that no request has, so the stored formats are unchanged.
inline constexpr char kRevocationOp[] = "!";

struct InspectOp {
  KeyName name;
  bool checks_pin = false;  // for KeyReport::pinned; later requests may then overtake it
};

// Reads one bounded page of a listing. `cursor` is empty at first, then ListPage::next_cursor.
struct ListOp {
  std::string ns;
  std::string prefix;
  std::string cursor;
};

// After the response (Subscribed), each release of the key is announced as StoreEvent::kWake. An
// earlier release may have been missed, so a waiter must try again then.
struct SubscribeOp {
  KeyName name;
};

// Has no response.
struct UnsubscribeOp {
  KeyName name;
};

// After the response (Subscribed), each change by any daemon to a key of `ns` that begins with
// `prefix` is reported as StoreEvent::kNews. That includes the ends of holds that predate the
// watch. An event comes once, even if watches overlap, and in order for each key. If events may
// have been missed, kNewsMissed comes in their place. Events of other keys may come too. Repeating
// a watch adds nothing.
struct WatchOp {
  std::string ns;
  std::string prefix;
  bool exact = false;  // only the key that equals `prefix`

  bool Covers(const KeyName& name) const {
    if (exact && name.key.size() != prefix.size()) return false;
    return name.ns == ns && absl::string_view(name.key).substr(0, prefix.size()) == prefix;
  }
  friend auto operator<=>(const WatchOp&, const WatchOp&) = default;
};

// Ends all watches, or `only` that one. Has no response.
struct UnwatchOp {
  std::optional<WatchOp> only = {};

  bool Ends(const WatchOp& watch) const { return !only.has_value() || *only == watch; }
};

// Publishes a watch event that the store cannot know by itself, to all daemons. Has no response.
struct TellOp {
  KeyNews news;
};

// After a data loss: each hold of this daemon that a client may still rely on is back in the store,
// or has ended. When every daemon has sent this, the grace period may end early. Has no response.
struct ReclaimedOp {
  uint64_t forgets = 0;  // how many kForgot events the daemon had received by then
  // The exception: clients may rely for this long on holds that this daemon no longer serves.
  absl::Duration unclaimed_for = {};
};

struct StoreRequest {
  // Chosen by the engine, and never 0. The response carries the same id.
  uint64_t id = 0;
  std::variant<AcquireOp, ReleaseOp, PassOnOp, RenewOp, ForceOp, InspectOp, ListOp, SubscribeOp,
               UnsubscribeOp, WatchOp, UnwatchOp, TellOp, ReclaimedOp>
      op;
};

// Whether `next` acquires the key that `release` releases. A store applies such a pair atomically.
inline bool FollowsRelease(const StoreRequest& release, const StoreRequest& next) {
  const auto* given = std::get_if<ReleaseOp>(&release.op);
  const auto* taken = std::get_if<AcquireOp>(&next.op);
  return given != nullptr && taken != nullptr && given->hold.name == taken->hold.name;
}

// Whether the store responds to this kind of request.
inline bool HasAnswer(const StoreRequest& request) {
  return !std::holds_alternative<UnsubscribeOp>(request.op) &&
         !std::holds_alternative<UnwatchOp>(request.op) &&
         !std::holds_alternative<TellOp>(request.op) &&
         !std::holds_alternative<ReclaimedOp>(request.op);
}

// ---- Responses ------------------------------------------------------------

struct HolderState {
  SharedText owner;
  SharedText hold_id;
  SharedText session;
  Mode mode = Mode::kExclusive;
  uint32_t count = 0;  // of this hold
  SharedText note;
  absl::Duration held_for;    // infinite: unknown (foreign)
  absl::Duration expires_in;  // infinite: never (foreign without expiry)
  bool foreign = false;       // written by another program that uses the Redis hash layout
  int64_t token = 0;          // 0: it is KeyReport::token
  absl::Duration max_hold_remaining = absl::InfiniteDuration();
  absl::Duration min_hold_remaining = {};
  absl::Duration release_delay = {};
};

struct Granted {
  SharedText hold_id;  // after a re-entry it is the existing hold's, not the request's
  int64_t token = 0;
  uint32_t owner_count = 0;  // over all of the owner's holds
  uint32_t hold_count = 0;   // of this hold
  // Both count from when the store applied the request. The lease never passes the max hold.
  absl::Duration lease_remaining;
  absl::Duration max_hold_remaining = absl::InfiniteDuration();
  bool replayed = false;
  Mode mode = Mode::kExclusive;  // of the hold: EXCLUSIVE if SHARED re-entered it
  bool more_fit = false;         // another owner could join in this mode at once
  // The ownership is new (not replayed, and owner_count is 1), and another daemon's entry is first
  // in the wait queue. A re-entry neither counts as a handoff nor resets their count. A store may
  // leave this false if the request has no place.
  bool others_first = false;
  // The hold belongs to a resumable session and was revoked (ForceOp): it is only running out.
  std::optional<LossReason> revoked = std::nullopt;
  absl::Duration held_for = {};
  RenewalNote note = {};
};

struct Busy {
  std::vector<HolderState> holders;  // at most kMaxHoldersInAnswer
  // The earliest time at which an expiry could free the key. Infinite: only a release can.
  absl::Duration free_in = absl::InfiniteDuration();
  SharedText handed_to = {};  // the daemon for which the key is reserved during free_in
};

struct ReentryRefused {};

// The key is held in a way that conflicts with the request, and waiting cannot help.
struct ModeRefused {
  Mode held = Mode::kExclusive;
  uint32_t limit = 0;  // PERMIT: the limit that the key is held with
};

struct Released {
  uint32_t owner_count = 0;  // what the owner still holds, over all its holds
  uint32_t hold_count = 0;   // what is left of this hold
  bool freed = false;        // the key, or one more permit of it, can be granted now
  absl::Duration kept_for;   // the key has no holder, but stays blocked for this long
  // The daemon whose entry is first in the wait queue. It gets kWake, and the key is reserved for
  // it during kept_for (at most kClaimTime). If it does not claim the key, the releasing daemon
  // must pass it on (kUnclaimed).
  SharedText handed_to = {};
  // Nothing changed. For kOne, the hold remembers `op_id` or may have forgotten it. For kUndo, it
  // does not remember it. An undo that leaves the grant to another attempt counts as a change.
  bool unchanged = false;
};

// The hold is not in the store (expired, released, flushed, never there).
struct HoldGone {
  bool held_by_other = false;  // the key is held under another hold
  uint32_t owner_count = 0;    // what the owner holds of the key through other holds
};

struct Renewed {
  absl::Duration lease_remaining;  // never passes the max hold
  absl::Duration max_hold_remaining = absl::InfiniteDuration();
  RenewalNote note = {};
};

struct Forced {
  // The affected holders, before the change; at most kMaxHoldersInAnswer.
  std::vector<HolderState> holders;
  uint32_t holds = 0;  // how many were ended, or had their end fixed
  // The time until the affected holds have ended. If the key has no other holder, it includes their
  // minimum holds. Infinite: a foreign lock has no expiry.
  absl::Duration over_in;
};

struct KeyReport {
  KeyName name;
  Mode mode = Mode::kExclusive;
  uint32_t limit = 0;  // PERMIT
  int64_t token = 0;   // 0 if the key is free, and for PERMIT, whose holders have their own
  // At most kMaxHoldersInReport, or kMaxHoldersInAnswer in a listing. Empty: free or blocked.
  std::vector<HolderState> holders;
  uint32_t holds = 0;  // the number of all holders
  // How long the minimum holds and release delays of ended holds block the key, or a part of it.
  absl::Duration kept_for;
  // The first kMaxWaitersInReport entries of live daemons in the wait queue. Empty in a listing.
  std::vector<Place> line = {};
  bool pinned = false;        // an application's transaction blocks a new owner
  bool reserved = false;      // `kept_for` is the time that a waiter has to claim the key
  uint32_t kept_permits = 0;  // of ended holds; they count towards the limit
  bool free() const { return holders.empty() && kept_for <= absl::ZeroDuration(); }
};

struct ListPage {
  std::vector<KeyReport> keys;
  std::string next_cursor;  // empty: the listing is complete
};

struct Subscribed {
  // The store had kept the subscription since the key's last UnsubscribeOp, and has announced all
  // releases since. So a waiter need not try again.
  bool continued = false;
};

// The store grants nothing for this long, because holds that it has lost may still be valid.
// Renewals and releases work meanwhile.
struct InGrace {
  absl::Duration remaining;
};

enum class StoreFailureKind {
  // Temporary: the same request may succeed later.
  kUnreachable,  // no connection, or it broke; retry after StoreEvent::kUp
  // The server responded with an error: it is read-only, is loading, has too few replicas or a full
  // disk, or denies access. Unknown errors count as this too.
  kRefused,
  kOutOfMemory,  // as kRefused, because it has no room
  // Permanent.
  kWrongType,        // the key has data that is not a lock, and that stays untouched
  kLimit,            // a limit is reached
  kOther,            // no daemon can ever carry out the request
  kUnsupportedMode,  // the store has no locks of this mode
};

// Whether the failure is temporary.
inline bool MayPass(StoreFailureKind kind) {
  return kind == StoreFailureKind::kUnreachable || kind == StoreFailureKind::kRefused ||
         kind == StoreFailureKind::kOutOfMemory;
}

struct StoreFailure {
  StoreFailureKind kind = StoreFailureKind::kOther;
  // Whether the store may have applied the request, or may still apply it.
  bool maybe_applied = false;
  std::string message;
};

struct StoreReply {
  uint64_t id = 0;
  std::variant<Granted, Busy, ReentryRefused, ModeRefused, Released, HoldGone, Renewed, Forced,
               KeyReport, ListPage, Subscribed, InGrace, StoreFailure>
      result;
};

// ---- Events ---------------------------------------------------------------

struct StoreEvent {
  enum class Kind {
    kUp,  // the store can serve requests
    // Every request in flight has failed with kUnreachable, and all subscriptions have ended.
    kDown,
    // The key `name`, or a permit of it, has become free. If `daemon` is set, it is reserved for
    // that one.
    kWake,
    // The store responds, but other daemons' writes to the key `name` delay this one's requests.
    // They are sent again within `remaining`.
    kContended,
    // An operator has force-released `hold_id` of the key `name`, or all its holds if that is
    // empty. The event may be lost, but renewals show the same.
    kForced,
    // The store may have lost holds in a restart, a flush or a failover, so valid ones must be
    // reclaimed. It comes before any response from the new data.
    kForgot,
    // A grace period has begun, or its end has changed. A `remaining` of 0 means that it is over.
    kGrace,
    // `stalled` says whether requests for some keys wait, while the store can serve others. They
    // would fill the limits on requests in flight, so the store queues all requests meanwhile.
    kPartialStall,
    kNews,        // a watch event, in `news`
    kNewsMissed,  // watch events may have been missed before this
    kAudience,    // `watched` says whether any daemon has a watcher
  };
  Kind kind = Kind::kUp;
  KeyName name;
  absl::Duration remaining;
  std::string detail;       // for the log
  SharedText daemon = {};   // kWake
  SharedText hold_id = {};  // kForced
  bool watched = false;
  std::shared_ptr<const KeyNews> news = nullptr;
  SharedText server_id = {};  // kUp: identifies the server process, if the store has only one
  // kUp: how many acquires and releases to have in flight; 0: the store schedules them fairly
  // itself.
  size_t window = 0;
  bool stalled = false;  // kPartialStall
};

}  // namespace holdfast
