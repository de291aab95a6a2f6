// SPDX-License-Identifier: Apache-2.0
#include "src/engine/core/watch_publisher.h"

#include <utility>

namespace holdfast::engine {
namespace {

KeyNews EventOf(KeyNews::Kind kind, const Hold& hold) {
  KeyNews event;
  event.kind = kind;
  event.name = hold.key->name;
  event.owner = hold.owner;
  event.hold_id = hold.hold_id;
  event.session = hold.session->session_id;
  event.mode = hold.mode;
  event.token = hold.token;
  event.note = hold.details->terms.note;
  return event;
}

KeyNews EventOf(KeyNews::Kind kind, const HistoryEvent& end, Mode mode) {
  KeyNews event;
  event.kind = kind;
  event.name = end.name;
  event.owner = end.owner;
  event.hold_id = end.hold_id;
  event.session = end.session;
  event.mode = mode;
  event.token = end.token;
  event.note = end.note;
  return event;
}

}  // namespace

void WatchPublisher::PublishLost(const Hold& hold, LossReason reason) {
  if (!has_watchers()) return;
  KeyNews event = EventOf(KeyNews::Kind::kLost, hold);
  event.reason = reason;
  outbox_.Post(TellOp{std::move(event)});
}

void WatchPublisher::PublishLost(const HistoryEvent& loss, Mode mode) {
  if (!has_watchers()) return;
  KeyNews event = EventOf(KeyNews::Kind::kLost, loss, mode);
  event.reason = loss.reason;
  outbox_.Post(TellOp{std::move(event)});
}

void WatchPublisher::PublishReplaced(const HistoryEvent& end, Mode mode) {
  if (has_watchers()) outbox_.Post(TellOp{EventOf(KeyNews::Kind::kUndone, end, mode)});
}

void WatchPublisher::PublishEnd(const Hold& hold) {
  if (!has_watchers()) return;
  if (!hold.partial) return PublishLost(hold, hold.loss);
  // Watchers never saw its grant, so they must not see a loss.
  outbox_.Post(TellOp{EventOf(KeyNews::Kind::kUndone, hold)});
}

void WatchPublisher::PublishWaiting(Waiter& waiter) {
  if (waiter.published || !waiter.waits() || waiter.set_holds_some) return;
  waiter.published = true;
  if (!has_watchers()) return;
  const Acquire& command = waiter.command;
  KeyNews event;
  event.kind = KeyNews::Kind::kWaiting;
  event.name = command.name;
  event.owner = command.owner;
  event.session = command.session_id;
  event.mode = command.mode;
  event.note = command.note;
  event.queue_length = static_cast<uint32_t>(waiter.key->waiters().size());
  outbox_.Post(TellOp{std::move(event)});
}

void WatchPublisher::PublishGranted(const Grant& grant, const SharedText& note,
                                    absl::Duration lease) {
  if (!has_watchers()) return;
  KeyNews event;
  event.kind = KeyNews::Kind::kGranted;
  event.name = grant.name;
  event.owner = grant.owner;
  event.hold_id = grant.hold_id;
  event.session = grant.session_id;
  event.mode = grant.mode;
  event.token = grant.token;
  event.note = note;
  event.lease = lease;
  outbox_.Post(TellOp{std::move(event)});
}

}  // namespace holdfast::engine
