// SPDX-License-Identifier: Apache-2.0
#include "src/engine/observe/inspection.h"

#include <algorithm>
#include <utility>

#include "absl/functional/function_ref.h"
#include "src/base/limits.h"
#include "src/engine/api/errors.h"
#include "src/engine/api/validate.h"
#include "src/engine/records/hold_telemetry.h"

namespace holdfast::engine {
namespace {

constexpr absl::string_view kRetryAdvice = "retry later";

// How many waiters of a key are visited for each entry of the shared queue.
constexpr size_t kMaxWaitersVisited = 2 * limits::kMaxWaitersInReport;

constexpr size_t kKeysOfSession = 8;

// Bounds of LongestWaits.
constexpr size_t kMaxKeysVisited = 4096;
constexpr size_t kMaxKeysWithWaiters = 64;
constexpr size_t kMaxWaitersListed = 128;

}  // namespace

void Inspection::Handle(Inspect command) {
  absl::Status valid = Validate(command);
  if (valid.ok() && !ctx_.store_up) valid = StatusOf(ctx_.store_down, kRetryAdvice);
  if (!valid.ok()) return ctx_.outbox.Reply(command.head.reply_to, valid);
  ctx_.outbox.Request(InspectOp{std::move(command.name), /*checks_pin=*/true},
                      ForInspect{command.head.reply_to, command.history, command.token_only});
}

void Inspection::Handle(List command) {
  absl::Status valid = Validate(command);
  if (valid.ok() && !ctx_.store_up) valid = StatusOf(ctx_.store_down, kRetryAdvice);
  if (!valid.ok()) return ctx_.outbox.Reply(command.head.reply_to, valid);
  ForList asked{command.head.reply_to, command.head.principal};
  if (command.exact) {
    ctx_.outbox.Request(InspectOp{{command.ns, command.prefix}, /*checks_pin=*/true},
                        std::move(asked));
    return;
  }
  if (command.cursor.empty())
    asked.range = std::make_shared<WatchOp>(WatchOp{command.ns, command.prefix});
  ctx_.outbox.Request(
      ListOp{std::move(command.ns), std::move(command.prefix), std::move(command.cursor)},
      std::move(asked));
}

void Inspection::Handle(const ListSessions& command) {
  SessionsAnswer answer;
  const IdSet& order = ctx_.sessions.in_order();
  for (auto it = order.upper_bound(command.after); it != order.end(); ++it) {
    if (answer.sessions.size() == limits::kSessionsPerPage) {
      answer.next = *std::prev(it);
      break;
    }
    answer.sessions.push_back(Describe(ctx_.sessions.Get(*it)));
  }
  ctx_.outbox.Reply(command.head.reply_to, std::move(answer));
}

SessionState Inspection::Describe(const Session& session) const {
  SessionState state = session.Report(ctx_.now);
  for (const LocalId id : session.holds) {
    if (state.held_keys.size() == kKeysOfSession) break;
    state.held_keys.push_back(holds_.Get(id).key->name);
  }
  for (const LocalId id : session.waiters) {
    if (state.awaited_keys.size() == kKeysOfSession) break;
    state.awaited_keys.push_back(queue_.Get(id).key->name);
  }
  return state;
}

WaiterInLine Inspection::Describe(const Waiter& waiter, BootTime now) const {
  const Session* const session = waiter.session == 0 ? nullptr : ctx_.sessions.Find(waiter.session);
  return {.daemon = "",
          .owner = waiter.command.owner,
          .note = waiter.command.note,
          .mode = waiter.command.mode,
          .fifo = waiter.fifo_number > 0,
          .waiting_for = now - waiter.callers[0].received,
          .gives_up_in = std::max(waiter.deadline - now, absl::ZeroDuration()),
          .number = waiter.fifo_number,
          .client = session != nullptr ? session->client : waiter.command.client,
          .limit = waiter.command.limit};
}

std::vector<KeyWaiters> Inspection::LongestWaits(absl::Duration at_least, BootTime now) const {
  std::vector<std::pair<BootTime, const Key*>> keys;
  size_t visited = 0;
  for (const auto& [id, key] : ctx_.keys.busy()) {
    if (++visited > kMaxKeysVisited) break;
    const Waiter* const head = key->first_waiter();
    if (head == nullptr || !head->waits()) continue;
    const BootTime began = head->callers[0].received;
    if (now - began >= at_least) keys.emplace_back(began, key);
  }
  std::ranges::sort(keys, {}, [](const auto& key) { return std::pair(key.first, key.second->id); });
  keys.resize(std::min(keys.size(), kMaxKeysWithWaiters));
  std::vector<KeyWaiters> waits;
  for (const auto& [began, key] : keys) {
    const auto& waiters = key->waiters();
    KeyWaiters& wait = waits.emplace_back(
        KeyWaiters{key->name, static_cast<uint32_t>(waiters.size()), key->shared_queue().barging});
    for (const Waiter* waiter : waiters) {
      if (wait.first.size() == kMaxWaitersListed / keys.size()) break;
      wait.first.push_back(Describe(*waiter, now));
    }
  }
  return waits;
}

KeyHistory Inspection::HistoryOf(const KeyName& name) const {
  std::vector<HistoryEvent> open;
  if (const Key* key = ctx_.keys.Find(name)) {
    for (const Hold* hold : key->holds) {
      if (open.size() == History::kMaxEventsOfKey) break;
      if (!hold->partial && !hold->end_recorded) open.push_back(GrantEventOf(*hold));
    }
  }
  return {ctx_.now, ctx_.telemetry.history.Of(name, std::move(open))};
}

void Inspection::OnReport(const ForInspect& asked, StoreReply* reply) {
  const ReplyTo to = asked.to;
  auto* report = std::get_if<KeyReport>(&reply->result);
  if (report == nullptr) return ReplyFailure(to, *reply);
  InspectAnswer answer = WithWaiters(std::move(*report), limits::kMaxWaitersInReport);
  answer.token_only = asked.token_only;
  if (const Key* key = answer.report.limit > 0 ? ctx_.keys.Find(answer.report.name) : nullptr) {
    for (const Hold* hold : key->holds) answer.NoteLimit(hold->details->terms.limit);
  }
  if (asked.history) answer.history = std::make_shared<KeyHistory>(HistoryOf(answer.report.name));
  ctx_.outbox.Reply(to, std::move(answer));
}

void Inspection::OnPage(const ForList& asked, StoreReply* reply) {
  const ReplyTo to = asked.to;
  if (auto* const report = std::get_if<KeyReport>(&reply->result)) {
    report->line.clear();  // a listing counts the waiters of other daemons in another way
    reply->result = ListPage{{std::move(*report)}, ""};
  }
  auto* page = std::get_if<ListPage>(&reply->result);
  if (page == nullptr) return ReplyFailure(to, *reply);
  ListAnswer answer;
  if (asked.range != nullptr) {
    answer.range = *asked.range;
    for (const KeyWaiters& wait : LongestWaits(absl::ZeroDuration(), ctx_.now)) {
      if (asked.range->Covers(wait.name)) answer.awaited.push_back(wait.name.key);
    }
  }
  answer.next_cursor = std::move(page->next_cursor);
  for (KeyReport& report : page->keys) {
    if (!ctx_.Allows(asked.principal, Action::kInspect, report.name)) continue;
    answer.keys.push_back(WithWaiters(std::move(report), limits::kMaxHoldersInAnswer));
  }
  ctx_.outbox.Reply(to, std::move(answer));
}

void Inspection::ReplyFailure(ReplyTo to, const StoreReply& reply) {
  const auto* failure = std::get_if<StoreFailure>(&reply.result);
  ctx_.outbox.Reply(to, StatusOf(failure != nullptr ? *failure : ctx_.store_down, kRetryAdvice));
}

InspectAnswer Inspection::WithWaiters(KeyReport report, size_t max_waiters) const {
  InspectAnswer answer{std::move(report), 0};
  answer.grace_remaining = std::max(ctx_.grace_until - ctx_.now, absl::ZeroDuration());
  std::vector<WaiterInLine>& list = answer.waiters;
  const Key* const key = ctx_.keys.Find(answer.report.name);
  if (key != nullptr) answer.queue_length = static_cast<uint32_t>(key->waiters().size());
  const std::vector<Place>& places = answer.report.line;
  const auto add_ours = [&](absl::FunctionRef<bool(const Waiter&)> which) {
    if (key == nullptr) return;
    size_t visited = 0;
    for (const Waiter* waiter : key->waiters()) {
      if (++visited > kMaxWaitersVisited || list.size() == max_waiters) return;
      if (which(*waiter)) list.push_back(Describe(*waiter, ctx_.now));
    }
  };
  // Waiters without an entry in the shared queue come first, because a local release hands them the
  // key.
  add_ours([&](const Waiter& waiter) {
    const Place place{ctx_.daemon, waiter.fifo_number};
    return std::find(places.begin(), places.end(), place) == places.end();
  });
  for (const Place& place : places) {
    if (place.daemon == ctx_.daemon) {
      add_ours([&](const Waiter& waiter) { return waiter.fifo_number == place.number; });
      continue;
    }
    ++answer.queue_length;
    if (list.size() == max_waiters) continue;
    WaiterInLine other;
    other.daemon = place.daemon;
    other.fifo = place.number > 0;
    other.number = place.number;
    list.push_back(std::move(other));
  }
  return answer;
}

}  // namespace holdfast::engine
