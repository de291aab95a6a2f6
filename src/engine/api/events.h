// SPDX-License-Identifier: Apache-2.0
//
// The output of the engine: events for clients, and requests to the store. An event goes to a
// channel, which is a session's stream or one unary call. commands.h has the input. Fields that
// have no comment mean what they mean in proto/holdfast/v1.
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
#include "src/engine/api/client_info.h"
#include "src/engine/api/history_event.h"

namespace holdfast::engine {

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
  uint8_t lease_class = 0;  // groups holds with similar leases in a Pong; 0: a sessionless lock
  // The rest is for the engine, and is not sent to the client.
  bool new_hold = false;    // false: it re-entered an existing hold
  SharedText op_id = {};    // identifies the acquire to the store, for an undo
  SharedText log_key = {};  // the command's key in core/command_log.h; empty: it has no id
};

enum class NotAcquiredReason { kBusy = 1, kWaitExpired = 2, kDeadlock = 3 };

// One edge of a deadlock: this owner waits for the key, which the next owner holds.
struct CycleStep {
  SharedText owner;
  KeyName name;
  SharedText note;  // of the waiter
};

struct NotAcquired {
  NotAcquiredReason reason = NotAcquiredReason::kBusy;
  std::vector<HolderState> holders;
  uint32_t queue_length = 0;
  std::vector<CycleStep>
      // kDeadlock: the refused waiter is first, and the last one waits for a key of the first
      cycle;
  bool holders_hidden = false;          // the caller may not inspect the key
  std::vector<ClientPtr> clients = {};  // as in InspectAnswer
};

// One for each key, in the request's order. Each has a `waited` and lease of its own.
struct AllGranted {
  std::vector<Grant> grants;
};

// The response to an AcquireAll that failed: the key that was not acquired, and why.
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

// A waiter, as an inspection shows it (v1::WaiterInLine).
struct WaiterInLine {
  std::string daemon;
  SharedText owner;
  SharedText note;
  Mode mode = Mode::kExclusive;
  bool fifo = false;
  absl::Duration waiting_for;
  absl::Duration gives_up_in;
  uint64_t number = 0;  // of its entry in the store's wait queue (Place::number)
  ClientPtr client = nullptr;
  SharedText fingerprint = {};  // in place of `owner`, if it waits at another daemon
  uint32_t limit = 0;

  // False for an entry in the store's wait queue whose daemon has not published its waiters.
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
  // If `gap_cause` is set, losses up to `gap_end` may be missing from `events`.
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
  bool token_only = false;                              // as in the Inspect
  absl::Duration grace_remaining = {};
  uint32_t other_limit = 0;

  // A hold or a waiter of the key has this limit; 0: none.
  void NoteLimit(uint32_t limit) {
    if (limit > 0 && report.limit > 0 && limit != report.limit) other_limit = limit;
  }
};

struct ListAnswer {
  std::vector<InspectAnswer> keys;
  std::string next_cursor;
  // Set in the first page: the range that is listed, and its keys that have waiters. The server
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
  absl::Duration ttl;  // zero: the stream alone keeps it alive
  uint32_t holds = 0;
  uint32_t waiting = 0;
  bool connected = false;  // false: its stream broke, and it has not expired yet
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
  absl::Duration over_within;  // their keys can be granted again after this time at the latest
};

struct ForceAnswer {
  Forced forced;
  bool overlap_possible = false;  // a holder may still be working under an ended hold
};

// The response to the command `request_id` of the event's channel.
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
  // After a resume, each hold that the client named is in one of these two. Each lease counts from
  // when the command was received.
  std::vector<Grant> kept = {};
  std::vector<Lost> lost = {};
  ClientPtr client = nullptr;
};

// Notifies a holder that another request waits for its key.
struct Contended {
  KeyName name;
  SharedText hold_id;
};

// A watch event. Null means a gap: events may have been missed.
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

// The server must end the stream with this status, after all earlier events.
struct EndStream {
  absl::Status status;
};

// The daemon may exit: nothing is held and no request to the store is pending, or the drain's time
// is over. It is sent to channel 0.
struct DrainDone {
  uint32_t left_to_lease = 0;  // lost holds whose clients did not acknowledge that
};

struct Event {
  uint64_t channel = 0;
  std::variant<Reply, SessionOpened, Pong, Lost, Contended, Watched, Draining, Detached, Health,
               EndStream, DrainDone>
      body;
};

// The caller passes both on in this order.
struct Output {
  std::vector<StoreRequest> requests;
  std::vector<Event> events;
  bool empty() const { return requests.empty() && events.empty(); }
};

}  // namespace holdfast::engine
