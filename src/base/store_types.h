// SPDX-License-Identifier: Apache-2.0
//
// What the engine asks of a store, and what a store answers. Engine and stores
// share these types and nothing else. Semantics are those of src/store/store.h.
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
#include "src/base/key_news.h"
#include "src/base/names.h"

namespace holdfast {

// Names one hold and who claims it. A store changes a hold only if owner, hold_id and session match
// its record and the epoch is not below the record's. An acquire, reclaim or renewal raises the
// record's epoch to its own, which fences out the previous daemon (src/base/epoch.h).
struct HoldRef {
  KeyName name;
  SharedText owner;
  SharedText hold_id;
  SharedText session;  // empty: a bare lease
  uint64_t epoch = 1;  // below kMaxEpoch; grows with each resume
};

// A place in a key's line, which all daemons on a store share.
struct Place {
  SharedText daemon;    // this life of the daemon whose waiter it is; empty: no place
  uint64_t number = 0;  // FIFO: one for each waiter, counted by its daemon; 0: where all BARGING
                        // waiters of a daemon stand
  friend bool operator==(const Place&, const Place&) = default;
};

// ---- Requests -------------------------------------------------------------

// What an attempt does in its key's wait queue, which all daemons share. Each action includes what
// the one above it does when the answer is Busy.
enum class QueueAction {
  kNone,     // nobody waits for the key at this daemon
  kWait,     // Busy: the next release is announced. The daemon waits without an entry
  kEnqueue,  // Busy: `place` is added to the queue, unless it is there
  kDequeue,  // `place` is in the queue. Granted: it is removed
  kRequeue,  // `place` is in the queue, for several waiters. Granted: it moves to the end
};

inline bool Waits(QueueAction action) { return action >= QueueAction::kWait; }
inline bool Enqueues(QueueAction action) { return action >= QueueAction::kEnqueue; }
inline bool Dequeues(QueueAction action) { return action >= QueueAction::kDequeue; }

// The five operations of an AcquireOp. Each first raises the owner's hold in this session to the
// request's epoch, and answers HoldGone if that hold has a greater one.
namespace operation {

// What the two operations that can add a count have in common.
//  * `op_id` is among the ops that the owner's hold of this session remembers: nothing changes,
//    Granted{replayed}. Another daemon may have run a sessionless command, under another hold id.
//    From this answer on, no attempt undoes that grant.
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
};

// Takes the key, or re-enters it.
//  * Free: a new ownership with a new token, and a hold with `hold_id`.
//  * Held by others: SHARED joins SHARED and gets its token. PERMIT joins while fewer owners than
//    the limit hold, and gets a token of its own. Otherwise Busy; only the wait queue changes.
//  * For kWriterPatience after a waiting request for another mode was answered Busy, only a FIFO
//    request whose entry is first in the queue joins.
//  * A FIFO request neither takes nor joins a key while another daemon's entry is first. Busy names
//    that daemon, and a free key is reserved for it. Each daemon orders its own waiters.
struct Acquire : Attempt {
  // SHARED, on one server of a Redlock: nobody joins a new ownership until a quorum has agreed on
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

// A Replay for a resumed session, whose client states that it still has the hold. So it is answered
// during a grace period, too. The raised epoch fences out the previous daemon.
struct TakeOver {};

// Restores a hold after the store lost data (StoreEvent::kForgot), as its daemon knows it. The
// answer is Granted{replayed} or HoldGone.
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

// A request that is answered with a grant. `operation` says what the store does for it.
struct AcquireOp {
  using Operation = std::variant<operation::Acquire, operation::Probe, operation::Replay,
                                 operation::TakeOver, operation::Reclaim>;

  HoldRef hold;  // hold.hold_id: the id of a new hold
  Operation operation;
  Mode mode = Mode::kExclusive;
  uint32_t limit = 0;  // PERMIT: how many owners may hold at once; else 0
  absl::Duration lease;
  absl::Duration max_hold = absl::InfiniteDuration();  // of a new hold
  absl::Duration min_hold;                             // of a new hold
  absl::Duration release_delay;  // what the hold has is kept back that long after an abnormal end:
                                 // past its deadline, or by kAll
  SharedText note;
  SharedText op_id;
  // Of a new hold that restores or copies an older one: its age, which the new hold continues.
  absl::Duration held_for;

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

// How much of a hold a ReleaseOp gives back.
enum class ReleaseKind {
  kOne,   // one count
  kAll,   // the whole hold, abnormally: its session ended, or it is lost and acknowledged
  kUndo,  // an acquire whose answer was lost or came too late, as if it had never been: one count
          // if the hold remembers `op_id`, which it then forgets, so that the command can be run
          // again; else nothing. A min_hold does not keep the key back. Of a bare lease it names
          // the attempt by hold.hold_id: what another attempt took or was told of is left alone.
          // In a resumable session the last count goes only if hold.hold_id names the hold: a
          // renewal (RenewOp::agreed) may have removed the count of a re-entry and kept its op.
};

// Gives back (part of) a hold. What the owner held is free when its count is 0,
// unless a min_hold or release_delay keeps it back: the key (EXCLUSIVE), the key from all but
// readers (SHARED), one permit (PERMIT). A hold that is not there is HoldGone.
// kOne with an `op_id` that the hold remembers: nothing changes, Released again.
// A key that is wholly free then is handed to the first in its line, unless the next request to the
// store is an AcquireOp of the same key (FollowsRelease): that one is carried out in the same step.
struct ReleaseOp {
  HoldRef hold;
  ReleaseKind kind = ReleaseKind::kOne;
  SharedText op_id;
  // kOne: an earlier attempt may have been carried out. Where the hold has forgotten ops, nobody
  // can know, and nothing changes: at worst a count stays until the lease ends.
  bool repeated = false;
};

// Looks after a line. A key that nobody has then goes to the next. Answered by Released.
struct PassOnOp {
  enum class Kind {
    kWriterGone,  // the request that waited for another mode does not any more
    kLeave,       // the place is given up, and so is that
    kLeaveAll,    // and every other of its daemon
    kUnclaimed,   // its daemon was handed the key some time ago. If it could still take or
                  // join the key, it is passed over until its next sign of life
  };
  KeyName name;
  Place place;
  Kind kind = Kind::kLeave;
};

// What a store says of a hold with its grant or a renewal and is reminded of with the next renewal,
// so that it costs less. Only the store knows what that means; it may be out of date, or nothing,
// which is all 0.
using RenewalNote = std::array<uint64_t, 2>;

// What a quorum has agreed on for one hold.
struct Agreed {
  int64_t token = 0;
  uint32_t count = 1;
};

// Moves a hold's deadline to now + lease, but never back and never past its max_hold.
struct RenewOp {
  HoldRef hold;
  absl::Duration lease;
  Mode mode = Mode::kExclusive;  // as the caller remembers it: a hint that saves the store time
  // Several stores keep the hold together: this is its count, and the token of its ownership (0:
  // the one that it has), whatever this store knows; and no later ownership of any key has a
  // smaller token. A PERMIT takes only the count. The engine also uses it to restore a count that
  // a failover has lost.
  std::optional<Agreed> agreed = std::nullopt;
  RenewalNote note = {};
};

// What an operator does to holds that are not his: to the one with `hold_id`, or
// to all of the key where that is empty.
//  * Not `immediate`: each lasts until its present deadline and nothing moves
//    that any more (its max_hold ends there). What a foreign program took, and
//    when a min_hold lets the key go, stays as it is.
//  * `immediate`: each is over, and its min_hold and release delay with it. Where all
//    of the key are meant, so are what a foreign program took and what earlier holds keep back.
struct ForceOp {
  KeyName name;
  SharedText hold_id;
  bool immediate = false;
  // Not `immediate`: each ends after that at the latest, too. What a renewal has won that counts no
  // more is taken back so.
  absl::Duration within = absl::InfiniteDuration();
  // Not `immediate`: recorded in holds of resumable sessions, and reported by Granted::revoked.
  LossReason reason = LossReason::kForced;
  // Set by a daemon that revokes a hold of its own: nothing happens if the hold has a greater
  // epoch.
  std::optional<uint64_t> epoch = std::nullopt;
};

// A store records a revocation among the hold's op ids, as this prefix and the reason's number.
// Older releases read it as an op that nobody asks for, so the stored formats are unchanged.
inline constexpr char kRevocationOp[] = "!";

struct InspectOp {
  KeyName name;
  bool checks_pin = false;  // for KeyReport::pinned; later requests may then overtake it
};

// One bounded step of a listing. `cursor` is empty at first, then what the last answer said.
struct ListOp {
  std::string ns;
  std::string prefix;
  std::string cursor;
};

// From the answer (Subscribed) on, a release of the key is announced as
// StoreEvent::kWake; what happened before may have been missed, so ask again then.
struct SubscribeOp {
  KeyName name;
};

// Has no answer.
struct UnsubscribeOp {
  KeyName name;
};

// From the answer (Subscribed) on, what any daemon does to the keys of `ns` that begin with
// `prefix` is reported as StoreEvent::kNews: once, even if watches overlap, and in order for each
// key. Where some of it may have been missed, kNewsMissed comes in its place. That includes the
// ends of holds that predate the watch. Events of other keys may come too. Repeating a watch adds
// nothing.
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

// Ends all watches, or `only` that one while others remain. Has no answer.
struct UnwatchOp {
  std::optional<WatchOp> only = {};

  bool Ends(const WatchOp& watch) const { return !only.has_value() || *only == watch; }
};

// Tells those who watch, in whichever daemon, of what the store cannot know. Has no answer.
struct TellOp {
  KeyNews news;
};

// What was held when the data was lost, and anybody may still rely on, stands in the store again or
// is over. So a grace period may end early, once each daemon has said that. Has no answer.
struct ReclaimedOp {
  uint64_t forgets = 0;  // how many kForgot had come until then
  // Except for holds that this daemon no longer serves: their clients may rely on them so long.
  absl::Duration unclaimed_for = {};
};

struct StoreRequest {
  // Chosen by the engine, never 0; its answer carries the same.
  uint64_t id = 0;
  std::variant<AcquireOp, ReleaseOp, PassOnOp, RenewOp, ForceOp, InspectOp, ListOp, SubscribeOp,
               UnsubscribeOp, WatchOp, UnwatchOp, TellOp, ReclaimedOp>
      op;
};

// Whether `next` is an attempt of the same key, which a store carries out in one step with the
// release in front of it.
inline bool FollowsRelease(const StoreRequest& release, const StoreRequest& next) {
  const auto* given = std::get_if<ReleaseOp>(&release.op);
  const auto* taken = std::get_if<AcquireOp>(&next.op);
  return given != nullptr && taken != nullptr && given->hold.name == taken->hold.name;
}

inline bool HasAnswer(const StoreRequest& request) {
  return !std::holds_alternative<UnsubscribeOp>(request.op) &&
         !std::holds_alternative<UnwatchOp>(request.op) &&
         !std::holds_alternative<TellOp>(request.op) &&
         !std::holds_alternative<ReclaimedOp>(request.op);
}

// ---- Answers --------------------------------------------------------------

struct HolderState {
  SharedText owner;
  SharedText hold_id;
  SharedText session;
  Mode mode = Mode::kExclusive;
  uint32_t count = 0;  // of this hold
  SharedText note;
  absl::Duration held_for;    // infinite: unknown (foreign)
  absl::Duration expires_in;  // infinite: never (foreign without expiry)
  bool foreign = false;       // taken by a program that uses the hash layout directly
  int64_t token = 0;          // 0: the report's
  absl::Duration max_hold_remaining = absl::InfiniteDuration();
  absl::Duration min_hold_remaining = {};
  absl::Duration release_delay = {};
};

struct Granted {
  SharedText hold_id;  // of the hold that now stands for the session; not the request's where it
                       // re-entered
  int64_t token = 0;
  uint32_t owner_count = 0;  // over all of the owner's holds
  uint32_t hold_count = 0;   // of this hold
  // From the store's executing the request: what remains of the hold. lease_remaining already minds
  // max_hold.
  absl::Duration lease_remaining;
  absl::Duration max_hold_remaining = absl::InfiniteDuration();
  bool replayed = false;
  Mode mode = Mode::kExclusive;  // of the hold: EXCLUSIVE where SHARED re-entered it
  bool more_fit = false;         // another owner could join in this mode at once
  // The ownership is new (not replayed, and owner_count is 1), and another daemon's waiter stands
  // first in line. Taking a key once more says nothing of turns: it neither counts nor ends them.
  // A store may leave it out where the request has no place.
  bool others_first = false;
  // The hold belongs to a resumable session and was revoked (ForceOp): it is only running out.
  std::optional<LossReason> revoked = std::nullopt;
  absl::Duration held_for = {};
  RenewalNote note = {};
};

struct Busy {
  std::vector<HolderState> holders;  // at most kMaxHoldersInAnswer
  // The request cannot be granted by expiry before that; infinite: only by a release.
  absl::Duration free_in = absl::InfiniteDuration();
  SharedText handed_to = {};  // the daemon that may take or join the key for free_in
};

struct ReentryRefused {};

// The key is held in a way that the request cannot go with, however long it waits.
struct ModeRefused {
  Mode held = Mode::kExclusive;
  uint32_t limit = 0;  // with which it is held; PERMIT
};

struct Released {
  uint32_t owner_count = 0;  // what the owner still holds, over all its holds
  uint32_t hold_count = 0;   // what is left of this hold
  bool freed = false;        // the key, or one more permit of it, can be granted now
  absl::Duration kept_for;   // what was held is nobody's, but kept back that long
  // The daemon whose place is first in line: it is told by kWake, and nobody else gets the key for
  // kept_for (at most kClaimTime). If it does not claim it, somebody has to pass it on
  // (kUnclaimed).
  SharedText handed_to = {};
  // Nothing was done: kOne, and the hold remembers `op_id`, or may have forgotten it; or kUndo, and
  // it does not remember it. (What an undo leaves to another attempt counts as done.)
  bool unchanged = false;
};

// The hold is not in the store (expired, released, flushed, never there).
struct HoldGone {
  bool held_by_other = false;  // somebody holds the key, under another hold
  uint32_t owner_count = 0;    // what the owner holds of the key through other holds
};

struct Renewed {
  absl::Duration lease_remaining;  // minds max_hold
  absl::Duration max_hold_remaining = absl::InfiniteDuration();
  RenewalNote note = {};
};

struct Forced {
  std::vector<HolderState> holders;  // whom it concerns, as they stood; at most kMaxHoldersInAnswer
  uint32_t holds = 0;                // how many were ended, or have their end fixed now
  // Until what it concerns is over and, where nobody else holds the key, no min_hold keeps that
  // back; infinite: a foreign program set no end.
  absl::Duration over_in;
};

struct KeyReport {
  KeyName name;
  Mode mode = Mode::kExclusive;
  uint32_t limit = 0;                // PERMIT
  int64_t token = 0;                 // 0: free, or PERMIT, where each holder has its own
  std::vector<HolderState> holders;  // empty: free, or kept back; at most kMaxHoldersInReport,
                                     // in a listing kMaxHoldersInAnswer
  uint32_t holds = 0;                // how many there are
  // How long the minimum holds and release delays of ended holds keep the key, or a part of it.
  absl::Duration kept_for;
  // The first kMaxWaitersInReport of those whose daemons live; none in a listing.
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
  // releases since. There is no need to ask again.
  bool continued = false;
};

// The store grants nothing for so long, because holds that it no longer knows
// may still be valid. Renew and release work meanwhile.
struct InGrace {
  absl::Duration remaining;
};

enum class StoreFailureKind {
  // For now: the same request may be carried out later.
  kUnreachable,  // no connection, or it broke; ask again after StoreEvent::kUp. `message` says why
  kRefused,      // the store answers, and does not do it (read-only, too few replicas, loading, no
                 // permission, a full disk, whatever it says that is not known): `message` has its
                 // words
  kOutOfMemory,  // as kRefused: it has no room
  // For good.
  kWrongType,        // something that is no lock is stored there; untouched
  kLimit,            // `message` says which bound is reached
  kOther,            // the request cannot be carried out, whoever asks when: `message` says why
  kUnsupportedMode,  // the store has no locks of this mode: `message` says why
};

// Whether what was asked may be carried out when it is asked again.
inline bool MayPass(StoreFailureKind kind) {
  return kind == StoreFailureKind::kUnreachable || kind == StoreFailureKind::kRefused ||
         kind == StoreFailureKind::kOutOfMemory;
}

struct StoreFailure {
  StoreFailureKind kind = StoreFailureKind::kOther;
  // Whether the request may have been carried out, or may still be.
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
    kUp,          // requests can be answered (again)
    kDown,        // every request in flight has been answered kUnreachable; subscriptions are gone
    kWake,        // `name`, or a permit of it, was released or became free otherwise; for
                  // `daemon` alone where that is set
    kForced,      // an operator ended holds of `name` or fixed their end, maybe by another daemon:
                  // `hold_id`, or all where that is empty. May be missed; renewals tell it, too
    kForgot,      // the data may lack holds that were there (a restart, a flush, a failover): those
                  // that are valid are to be reclaimed. Comes before any answer from that data
    kGrace,       // a grace period began, or its end is known better: `remaining`; 0: it is over
    kNews,        // of WatchOp: `news`
    kNewsMissed,  // of WatchOp: some may have been missed before this
    kAudience,    // whether somebody watches, in whichever daemon, is known anew: `watched`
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
};

}  // namespace holdfast
