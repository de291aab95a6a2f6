// SPDX-License-Identifier: Apache-2.0
//
// What goes into the engine (commands) and what comes out for clients (events).
//
// Every command says where its answer goes: a channel (a session's stream, or
// one unary call; numbers are the server's choice, never reused) and a
// request id within it. Each command is answered exactly once, with its answer
// or a Status (src/base/status.h), except where said otherwise.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "src/base/clock.h"
#include "src/base/names.h"
#include "src/base/store_types.h"
#include "src/engine/api/access.h"
#include "src/engine/api/client_info.h"
#include "src/engine/api/direct_peer.h"
#include "src/engine/api/history_event.h"

namespace holdfast::engine {

struct ReplyTo {
  uint64_t channel = 0;
  uint64_t request_id = 0;
};

// What each command carries.
struct CommandHead {
  ReplyTo reply_to;
  // Who asks, as authenticated by the server. Empty: the daemon itself, which no policy restricts.
  SharedText principal;
  // When the daemon received the request: `waited` and `wait` count from here.
  BootTime received;
  // Over which it came: bounds for all are shared out among connections.
  uint64_t connection = 0;
  // What identified the principal (AccessPolicy::Accepts). The commands of a session's stream may
  // leave it out: it was checked when the session opened, and is checked again at each reload.
  SharedText credential = {};
};

struct Grant {
  KeyName name;
  SharedText owner;
  SharedText hold_id;
  Mode mode = Mode::kExclusive;
  int64_t token = 0;
  uint32_t hold_count = 0;  // over all of the owner's holds
  absl::Duration lease;
  absl::Duration waited;
  std::optional<absl::Duration> max_hold_remaining;
  SharedText session_id;
  uint8_t lease_class = 0;  // 0: a sessionless lock
  // For the engine itself:
  bool new_hold = false;    // it did not join one that was there
  SharedText op_id = {};    // what the store calls the attempt
  SharedText log_key = {};  // the command's; empty: it has no id
};

// ---- Commands -------------------------------------------------------------

// As v1::ValidGrant.
struct ValidGrant {
  int64_t token = 0;  // 0: the hold cannot be reclaimed
  absl::Duration max_hold_remaining = absl::InfiniteDuration();
  absl::Duration min_hold_remaining = {};
  SharedText note = {};
  absl::Duration held_for = {};
};

// What a client knows to hold as it takes its session up again, as its grant and its request said.
struct KnownHold {
  KeyName name;
  SharedText owner;
  SharedText hold_id;
  Mode mode = Mode::kExclusive;
  uint32_t limit = 0;
  absl::Duration feed;
  std::optional<absl::Duration> lease = std::nullopt;
  uint32_t count = 0;  // 0: unknown
  std::optional<ValidGrant> valid = std::nullopt;
};

// An unset optional means the default; fields not named here mean what they
// mean in proto/holdfast/v1.
struct OpenSession {
  CommandHead head;  // answered by SessionOpened or a Status; request_id is 0
  std::string client_name;
  std::string peer;  // for people
  std::optional<absl::Duration> ttl;
  std::optional<absl::Duration> lease;
  // How long it outlives its stream. With this or `detachable`, `session_id` and `epoch` are set.
  absl::Duration reconnect_grace;
  // Nobody has it who does not know the session's secret; empty: the engine makes one.
  SharedText session_id;
  uint64_t epoch = 1;            // of the new secret (src/base/epoch.h)
  bool resume = false;           // `session_id` is to be taken up again, by whom it belongs to
  uint64_t earlier_epoch = 0;    // resume: of the secret that the client presents
  std::vector<KnownHold> known;  // resume: all that its client holds
  bool detachable = false;       // it can leave a draining daemon with its holds (Detach)
  ClientPtr client = nullptr;
  bool survives_breaks = false;                        // the "resume" feature; needs `detachable`
  std::shared_ptr<const DirectPeer> direct = nullptr;  // only with `survives_breaks`
  bool from_other_store = false;  // resume: its last daemon is configured with another store
  bool reports_health = false;    // the "health" feature
  // The server pings in the client's place, and the session never moves. Another daemon may still
  // resume it to release its hold. Only with `survives_breaks`.
  bool stationary = false;

  bool resumable() const { return detachable || reconnect_grace > absl::ZeroDuration(); }
};

// All that the earlier streams of a resumed session left unanswered was sent again on this one:
// what was not is taken back, and so is what nobody knows that the session holds. Not answered.
struct Resumed {
  uint64_t channel = 0;
};

// The client has sent a message after it received `opened`, so it uses this stream. No response.
struct ConfirmResume {
  uint64_t channel = 0;
};

// Whether this daemon could serve a session that holds or waits for this key; any other name means
// any key. Answered by one or two Health events, or by EndStream.
struct Probe {
  uint64_t channel = 0;
  KeyName name;
  SharedText principal = {};
  bool from_other_store = false;  // as in OpenSession, and the session holds the key
};

enum class Reentry { kAllow, kRefuse };
enum class Ordering { kDefault, kFifo, kBarging };

struct Acquire {
  CommandHead head;
  KeyName name;
  SharedText owner;
  SharedText session_id;
  Mode mode = Mode::kExclusive;
  uint32_t limit = 0;
  Reentry reentry = Reentry::kAllow;
  std::optional<absl::Duration> lease;
  absl::Duration wait;
  std::optional<absl::Duration> max_hold;  // explicit 0: no limit
  absl::Duration min_hold;
  absl::Duration feed;
  Ordering ordering = Ordering::kDefault;
  SharedText note;
  SharedText traceparent;
  SharedText command_id;
  absl::Duration waited_before = {};  // on earlier streams: counts for its place in line
  ClientPtr client = nullptr;         // only without a session

  BootTime came() const { return head.received - waited_before; }
};

struct KeyAndMode {
  SharedText key;
  Mode mode = Mode::kExclusive;
  uint32_t limit = 0;
};

// Answered by AllGranted or NoneGranted, or a Status.
struct AcquireAll {
  CommandHead head;
  SharedText ns;
  std::vector<KeyAndMode> keys;
  SharedText owner;
  SharedText session_id;
  Reentry reentry = Reentry::kAllow;
  std::optional<absl::Duration> lease;
  absl::Duration wait;
  std::optional<absl::Duration> max_hold;  // explicit 0: no limit
  absl::Duration min_hold;
  absl::Duration feed;
  Ordering ordering = Ordering::kDefault;
  SharedText note;
  SharedText traceparent;
  SharedText command_id;
  ClientPtr client = nullptr;  // only without a session
};

struct Renew {
  CommandHead head;
  KeyName name;
  SharedText owner;
  SharedText hold_id;
  std::optional<absl::Duration> lease;
  SharedText command_id;
};

struct Release {
  CommandHead head;
  KeyName name;
  SharedText owner;
  SharedText hold_id;
  SharedText command_id;
  bool nested = false;  // the caller keeps using the hold
  bool undo = false;    // the caller never used the grant, so its minimum hold does not apply
};

// Takes back grants whose answer their caller did not get, as if they had never been. Not answered.
// Nothing happens where a retry of the command was answered meanwhile: its caller has the grants.
struct Undo {
  std::vector<Grant> grants;
};

struct Feed {
  CommandHead head;  // channel: the session's stream
  SharedText hold_id;
};

// Takes an acquire of the same channel back. Not answered itself; the acquire
// is answered CANCELLED unless it was answered before.
struct Cancel {
  ReplyTo target;
};

struct LostAck {
  CommandHead head;  // channel: the session's stream
  SharedText hold_id;
};

// Answered by Pong.
struct Ping {
  CommandHead head;  // channel: the session's stream
};

// Ends a detachable session at a draining daemon and leaves its holds to their leases, so that its
// client can resume it elsewhere. Answered by Detached, or a Status.
struct Detach {
  CommandHead head;  // channel: the session's stream
};

struct Inspect {
  CommandHead head;
  KeyName name;
  bool history = false;
  bool token_only = false;  // the caller needs no clients and no other daemon's waiters
};

// One page. Answered by ListAnswer; go on with its cursor until that is empty.
struct List {
  CommandHead head;
  std::string ns;
  std::string prefix;
  std::string cursor;
  // The page has only the key that equals `prefix`, even if that is free.
  bool exact = false;
};

// From the answer (WatchBegan) on, what happens to the keys of a namespace that begin with `prefix`
// is told as Watched, until the channel is closed.
struct Watch {
  CommandHead head;
  std::string ns;
  std::string prefix;
  bool exact = false;  // only the key that equals `prefix`
};

// One page of this daemon's sessions, oldest first. Answered by SessionsAnswer; go on with its
// `next` until that is 0.
struct ListSessions {
  CommandHead head;
  uint64_t after = 0;
};

// Ends a session: its waiters are refused, its holds are lost (SESSION_CLOSED). When each of them
// is acknowledged, released or over, its stream is ended. Answered by CloseSessionAnswer at once.
struct CloseSession {
  CommandHead head;
  SharedText session_id;
};

// Ends holds of a key, whoever's they are. Those of this daemon's sessions are lost (FORCED); all
// others it keeps from being renewed, or with `immediate` ends. Answered by ForceAnswer.
struct ForceRelease {
  CommandHead head;
  KeyName name;
  SharedText hold_id;  // empty: all of the key
  bool immediate = false;
  std::string note;  // for the log
};

// How a session's stream, or a unary call, ended.
enum class StreamEnd {
  kFinished,    // the client ended it in good order, and its session with it
  kByClient,    // the client cancelled it, or its connection was closed by its side
  kFellSilent,  // the connection broke without a word: the client may still live
  kTimedOut,    // the same, after a silence so long that our keepalive may have closed it
};

// The channel is gone: nothing more is sent to it. session/ending.h says what happens to its
// session.
struct ChannelClosed {
  uint64_t channel = 0;
  StreamEnd how = StreamEnd::kByClient;
  // The stream still waits for one event, EndStream, which confirms that its locks are released.
  bool awaits_end = false;
};

// The client of this stream does not read: end its session, and the stream with SLOW_READER.
struct SlowReader {
  uint64_t channel = 0;
};

// Begins the shutdown: no new sessions or acquires; at `limit` from now what
// is still held is lost (DRAINED). DrainDone follows. A second one only shortens the limit.
struct Drain {
  BootTime received;
  absl::Duration limit;
};

// Replaces EngineOptions::policy, and revokes what the new one does not allow. No response.
struct SetPolicy {
  std::shared_ptr<const AccessPolicy> policy;
};

using Command =
    std::variant<OpenSession, Resumed, ConfirmResume, Probe, Acquire, AcquireAll, Renew, Release,
                 Undo, Feed, Cancel, LostAck, Ping, Detach, Inspect, List, Watch, ListSessions,
                 CloseSession, ForceRelease, ChannelClosed, SlowReader, Drain, SetPolicy>;

// ---- Events ---------------------------------------------------------------

enum class NotAcquiredReason { kBusy = 1, kWaitExpired = 2, kDeadlock = 3 };

// In a cycle of owners: this one waits for the key, which the next one holds.
struct CycleStep {
  SharedText owner;
  KeyName name;
  SharedText note;  // of the one who waits
};

struct NotAcquired {
  NotAcquiredReason reason = NotAcquiredReason::kBusy;
  std::vector<HolderState> holders;
  uint32_t queue_length = 0;
  std::vector<CycleStep>
      cycle;  // kDeadlock: the refused one first; the last one waits for a key of his
  bool holders_hidden = false;          // the caller may not inspect the key
  std::vector<ClientPtr> clients = {};  // as in InspectAnswer
};

// One for each key, in the request's order. Each has a `waited` and lease of its own.
struct AllGranted {
  std::vector<Grant> grants;
};

// Of an AcquireAll: the key that could not be had, and why.
struct NoneGranted {
  KeyName busy;
  NotAcquired why;
};

struct RenewAnswer {
  absl::Duration lease;
  absl::Duration waited;
  std::optional<absl::Duration> max_hold_remaining;
};

struct ReleaseAnswer {
  uint32_t remaining_count = 0;
};

struct FeedAnswer {};
struct LostAckAnswer {};

// As v1::WaiterInLine.
struct WaiterInLine {
  std::string daemon;
  SharedText owner;
  SharedText note;
  Mode mode = Mode::kExclusive;
  bool fifo = false;
  absl::Duration waiting_for;
  absl::Duration gives_up_in;
  uint64_t number = 0;  // as in Place
  ClientPtr client = nullptr;
  SharedText fingerprint = {};  // in place of `owner`, if it waits at another daemon

  // False for a place in the store's wait queue whose daemon has not published its waiters.
  bool has_details() const { return !owner.empty() || !fingerprint.empty(); }
};

// The requests that wait for one key at one daemon.
struct KeyWaiters {
  KeyName name;
  uint32_t count = 0;
  uint32_t barging = 0;  // of `count`
  std::vector<WaiterInLine> first = {};
};

// Times in `events` are relative to `now`.
struct KeyHistory {
  BootTime now;
  std::vector<HistoryEvent> events;
  // If there is a cause, losses up to that time may be missing.
  BootTime gap_end = {};
  std::string gap_cause = {};

  void NoteGap(BootTime end, absl::string_view cause) {
    if (end < gap_end) return;
    gap_end = end;
    gap_cause = std::string(cause);
  }
};

struct InspectAnswer {
  KeyReport report;
  uint32_t queue_length = 0;
  std::vector<WaiterInLine> waiters = {};
  // One for each holder, or none. The engine leaves it empty, and the server looks them up.
  std::vector<ClientPtr> clients = {};
  std::shared_ptr<const KeyHistory> history = nullptr;  // if the Inspect asked for it
  bool token_only = false;                              // as the Inspect said
  absl::Duration grace_remaining = {};
};

struct ListAnswer {
  std::vector<InspectAnswer> keys;
  std::string next_cursor;
  // Of the first page: the keys that are listed, and those of them that have waiters. The server
  // adds the waiters of other daemons.
  std::optional<WatchOp> range = std::nullopt;
  std::vector<SharedText> awaited = {};
};

struct WatchBegan {};

struct SessionState {
  SharedText session_id;
  std::string client_name;
  SharedText principal;
  std::string peer;
  absl::Duration age;
  absl::Duration since_last_ping;
  absl::Duration ttl;  // zero: the stream alone stands for it
  uint32_t holds = 0;
  uint32_t waiting = 0;
  bool connected = false;  // false: its stream broke, its ttl is being waited for
  bool closing = false;    // an operator closed it, and its holds are not over yet
  SharedText credential = {};
  ClientPtr client = nullptr;
  std::vector<KeyName> held_keys = {};  // the first few
  std::vector<KeyName> awaited_keys = {};
};

struct SessionsAnswer {
  std::vector<SessionState> sessions;
  uint64_t next = 0;
};

struct CloseSessionAnswer {
  uint32_t holds = 0;          // how many it had
  absl::Duration over_within;  // they can be granted on after that at the latest
};

struct ForceAnswer {
  Forced forced;
  bool overlap_possible = false;  // somebody may still be working under what was ended
};

// Answers the command `request_id` of the event's channel.
struct Reply {
  uint64_t request_id = 0;
  std::variant<Grant, NotAcquired, AllGranted, NoneGranted, RenewAnswer, ReleaseAnswer, FeedAnswer,
               LostAckAnswer, InspectAnswer, ListAnswer, WatchBegan, SessionsAnswer,
               CloseSessionAnswer, ForceAnswer, absl::Status>
      result;
};

struct LeaseClassValidity {
  uint32_t lease_class = 0;
  absl::Duration valid_for;
  absl::Duration safety_margin;
};

struct Pong {
  uint64_t request_id = 0;
  std::optional<absl::Duration> valid_for;
  std::vector<LeaseClassValidity> classes = {};
};

using holdfast::LossReason;

struct Lost {
  KeyName name;
  SharedText owner;
  SharedText hold_id;
  int64_t token = 0;
  LossReason reason = LossReason::kLeaseExpired;
};

struct SessionOpened {
  SharedText session_id;
  absl::Duration ttl;
  absl::Duration lease;
  absl::Duration safety_margin = {};
  // After a resume, of what its client named: what the session still holds, and what it does not.
  // Each lease counts from when the command was received.
  std::vector<Grant> kept = {};
  std::vector<Lost> lost = {};
  ClientPtr client = nullptr;
};

struct Contended {
  KeyName name;
  SharedText hold_id;
};

// To who watches. Without news: some may have been missed before this.
struct Watched {
  std::shared_ptr<const KeyNews> news;
};

struct Draining {
  absl::Duration limit;
};

// From now on this daemon neither renews nor releases the session's holds.
struct Detached {};

// As v1::Health.
enum class HealthStatus { kServing = 1, kPending = 2, kImpaired = 3 };
struct Health {
  HealthStatus status = HealthStatus::kServing;
};

// End this stream, after everything that was sent to it before, with this status.
struct EndStream {
  absl::Status status;
};

// Nothing is held and nothing is owed to the store any more, or the time for
// it is over: the daemon may exit. Channel 0.
struct DrainDone {
  uint32_t left_to_lease = 0;  // holds that nobody acknowledged as lost
};

struct Event {
  uint64_t channel = 0;
  std::variant<Reply, SessionOpened, Pong, Lost, Contended, Watched, Draining, Detached, Health,
               EndStream, DrainDone>
      body;
};

}  // namespace holdfast::engine
