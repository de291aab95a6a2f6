// SPDX-License-Identifier: Apache-2.0
#include "src/engine/observe/inspection.h"

#include <algorithm>
#include <utility>

#include "absl/functional/function_ref.h"
#include "src/base/limits.h"
#include "src/engine/api/store_trouble.h"
#include "src/engine/api/validate.h"
#include "src/engine/records/hold_telemetry.h"
#include "src/engine/records/waiter.h"

namespace holdfast::engine {
namespace {

constexpr absl::string_view kOfAQuestion = "retry later";

// Of the waiters of one key, for each place that a report shows.
constexpr size_t kLookedAt = 2 * limits::kMaxWaitersInReport;

constexpr size_t kKeysOfSession = 8;

// Bounds of LongestWaits.
constexpr size_t kMaxKeysVisited = 4096;
constexpr size_t kMaxKeysWithWaiters = 64;
constexpr size_t kMaxWaitersListed = 128;

}  // namespace

void Inspection::Handle(Inspect command) {
  absl::Status valid = Validate(command);
  if (valid.ok() && !turn_.store_up) valid = StatusOf(turn_.store_down, kOfAQuestion);
  if (!valid.ok()) return outbox_.Reply(command.head.reply_to, valid);
  outbox_.Ask(InspectOp{std::move(command.name), /*checks_pin=*/true},
              ForInspect{command.head.reply_to, command.history, command.token_only});
}

void Inspection::Handle(List command) {
  absl::Status valid = Validate(command);
  if (valid.ok() && !turn_.store_up) valid = StatusOf(turn_.store_down, kOfAQuestion);
  if (!valid.ok()) return outbox_.Reply(command.head.reply_to, valid);
  ForList asked{command.head.reply_to, command.head.principal};
  if (command.exact) {
    outbox_.Ask(InspectOp{{command.ns, command.prefix}, /*checks_pin=*/true}, std::move(asked));
    return;
  }
  if (command.cursor.empty())
    asked.range = std::make_shared<WatchOp>(WatchOp{command.ns, command.prefix});
  outbox_.Ask(ListOp{std::move(command.ns), std::move(command.prefix), std::move(command.cursor)},
              std::move(asked));
}

void Inspection::Handle(const ListSessions& command) {
  SessionsAnswer answer;
  const IdSet& order = sessions_.in_order();
  for (auto it = order.upper_bound(command.after); it != order.end(); ++it) {
    if (answer.sessions.size() == limits::kSessionsPerPage) {
      answer.next = *std::prev(it);
      break;
    }
    answer.sessions.push_back(Describe(*sessions_.Find(*it)));
  }
  outbox_.Reply(command.head.reply_to, std::move(answer));
}

SessionState Inspection::Describe(const Session& session) const {
  SessionState state = session.Report(turn_.now);
  for (const LocalId id : *session.holds) {
    if (state.held_keys.size() == kKeysOfSession) break;
    state.held_keys.push_back(holds_.Find(id)->key->name);
  }
  for (const LocalId id : *session.waiters) {
    if (state.awaited_keys.size() == kKeysOfSession) break;
    state.awaited_keys.push_back(queue_.Find(id)->key->name);
  }
  return state;
}

WaiterInLine Inspection::Describe(const Waiter& waiter, BootTime now) const {
  const Session* const session = waiter.session == 0 ? nullptr : sessions_.Find(waiter.session);
  return {.daemon = "",
          .owner = waiter.command.owner,
          .note = waiter.command.note,
          .mode = waiter.command.mode,
          .fifo = waiter.number > 0,
          .waiting_for = now - waiter.callers[0].received,
          .gives_up_in = std::max(waiter.deadline - now, absl::ZeroDuration()),
          .number = waiter.number,
          .client = session != nullptr ? session->client : waiter.command.client};
}

std::vector<KeyWaiters> Inspection::LongestWaits(absl::Duration at_least, BootTime now) const {
  std::vector<std::pair<BootTime, const Key*>> keys;
  size_t visited = 0;
  for (const auto& [id, key] : keys_.busy()) {
    if (++visited > kMaxKeysVisited) break;
    const Waiter* const head = key->queue()->head();
    if (head == nullptr || !head->waits()) continue;
    const BootTime began = head->callers[0].received;
    if (now - began >= at_least) keys.emplace_back(began, key);
  }
  std::ranges::sort(keys, {}, [](const auto& key) { return std::pair(key.first, key.second->id); });
  keys.resize(std::min(keys.size(), kMaxKeysWithWaiters));
  std::vector<KeyWaiters> waits;
  for (const auto& [began, key] : keys) {
    const auto& waiters = key->queue()->waiters;
    KeyWaiters& wait = waits.emplace_back(
        KeyWaiters{key->name, static_cast<uint32_t>(waiters.size()), key->places()->barging});
    for (const Waiter* waiter : waiters) {
      if (wait.first.size() == kMaxWaitersListed / keys.size()) break;
      wait.first.push_back(Describe(*waiter, now));
    }
  }
  return waits;
}

KeyHistory Inspection::HistoryOf(const KeyName& name) const {
  std::vector<HistoryEvent> open;
  if (const Key* key = keys_.Find(name)) {
    for (const Hold* hold : *key->holds) {
      if (open.size() == History::kMaxEventsOfKey) break;
      if (!hold->partial && !hold->end_recorded) open.push_back(GrantEventOf(*hold));
    }
  }
  return {turn_.now, turn_.telemetry.history.Of(name, std::move(open))};
}

void Inspection::OnReport(const ForInspect& asked, StoreReply* reply) {
  const ReplyTo to = asked.to;
  auto* report = std::get_if<KeyReport>(&reply->result);
  if (report == nullptr) return ReplyFailure(to, *reply);
  InspectAnswer answer = WithWaiters(std::move(*report), limits::kMaxWaitersInReport);
  answer.token_only = asked.token_only;
  if (asked.history) answer.history = std::make_shared<KeyHistory>(HistoryOf(answer.report.name));
  outbox_.Reply(to, std::move(answer));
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
    for (const KeyWaiters& wait : LongestWaits(absl::ZeroDuration(), turn_.now)) {
      if (asked.range->Covers(wait.name)) answer.awaited.push_back(wait.name.key);
    }
  }
  answer.next_cursor = std::move(page->next_cursor);
  for (KeyReport& report : page->keys) {
    if (!turn_.Allows(asked.principal, Action::kInspect, report.name)) continue;
    answer.keys.push_back(WithWaiters(std::move(report), limits::kMaxHoldersInAnswer));
  }
  outbox_.Reply(to, std::move(answer));
}

void Inspection::ReplyFailure(ReplyTo to, const StoreReply& reply) {
  const auto* failure = std::get_if<StoreFailure>(&reply.result);
  outbox_.Reply(to, StatusOf(failure != nullptr ? *failure : turn_.store_down, kOfAQuestion));
}

InspectAnswer Inspection::WithWaiters(KeyReport report, size_t max_waiters) const {
  InspectAnswer answer{std::move(report), 0};
  answer.grace_remaining = std::max(turn_.grace_until - turn_.now, absl::ZeroDuration());
  std::vector<WaiterInLine>& list = answer.waiters;
  const Key* const key = keys_.Find(answer.report.name);
  if (key != nullptr) answer.queue_length = static_cast<uint32_t>(key->queue()->waiters.size());
  const std::vector<Place>& places = answer.report.line;
  const auto add_ours = [&](absl::FunctionRef<bool(const Waiter&)> which) {
    if (key == nullptr) return;
    size_t looked = 0;
    for (const Waiter* waiter : key->queue()->waiters) {
      if (++looked > kLookedAt || list.size() == max_waiters) return;
      if (which(*waiter)) list.push_back(Describe(*waiter, turn_.now));
    }
  };
  // Those without a place get what their own daemon gives back.
  add_ours([&](const Waiter& waiter) {
    const Place place{turn_.daemon, waiter.number};
    return std::find(places.begin(), places.end(), place) == places.end();
  });
  for (const Place& place : places) {
    if (place.daemon == turn_.daemon) {
      add_ours([&](const Waiter& waiter) { return waiter.number == place.number; });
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
