// SPDX-License-Identifier: Apache-2.0
#include "src/engine/core/announcer.h"

#include <utility>

#include "src/engine/records/key.h"

namespace holdfast::engine {
namespace {

KeyNews NewsOf(KeyNews::Kind kind, const Hold& hold) {
  KeyNews news;
  news.kind = kind;
  news.name = hold.key->name;
  news.owner = hold.owner;
  news.hold_id = hold.hold_id;
  news.session = hold.session->session_id;
  news.mode = hold.mode;
  news.token = hold.token;
  news.note = hold.terms->note;
  return news;
}

KeyNews NewsOf(KeyNews::Kind kind, const HistoryEvent& event, Mode mode) {
  KeyNews news;
  news.kind = kind;
  news.name = event.name;
  news.owner = event.owner;
  news.hold_id = event.hold_id;
  news.session = event.session;
  news.mode = mode;
  news.token = event.token;
  news.note = event.note;
  return news;
}

}  // namespace

void Announcer::TellLost(const Hold& hold, LossReason reason) {
  if (!is_heard()) return;
  KeyNews news = NewsOf(KeyNews::Kind::kLost, hold);
  news.reason = reason;
  outbox_.Tell(TellOp{std::move(news)});
}

void Announcer::TellLost(const HistoryEvent& loss, Mode mode) {
  if (!is_heard()) return;
  KeyNews news = NewsOf(KeyNews::Kind::kLost, loss, mode);
  news.reason = loss.reason;
  outbox_.Tell(TellOp{std::move(news)});
}

void Announcer::TellReplaced(const HistoryEvent& end, Mode mode) {
  if (is_heard()) outbox_.Tell(TellOp{NewsOf(KeyNews::Kind::kUndone, end, mode)});
}

void Announcer::TellEnd(const Hold& hold) {
  if (!is_heard()) return;
  if (!hold.partial) return TellLost(hold, hold.loss);
  // Nobody was told of it, so its end is no news either.
  outbox_.Tell(TellOp{NewsOf(KeyNews::Kind::kUndone, hold)});
}

void Announcer::TellWaiting(const Waiter& waiter) {
  if (*waiter.is_told || !waiter.waits() || waiter.set_holds_some) return;
  waiter.is_told.mine() = true;
  if (!is_heard()) return;
  const Acquire& command = waiter.command;
  KeyNews news;
  news.kind = KeyNews::Kind::kWaiting;
  news.name = command.name;
  news.owner = command.owner;
  news.session = command.session_id;
  news.mode = command.mode;
  news.note = command.note;
  news.queue_length = static_cast<uint32_t>(waiter.key->queue()->waiters.size());
  outbox_.Tell(TellOp{std::move(news)});
}

void Announcer::TellGranted(const Grant& grant, const SharedText& note, absl::Duration lease) {
  if (!is_heard()) return;
  KeyNews news;
  news.kind = KeyNews::Kind::kGranted;
  news.name = grant.name;
  news.owner = grant.owner;
  news.hold_id = grant.hold_id;
  news.session = grant.session_id;
  news.mode = grant.mode;
  news.token = grant.token;
  news.note = note;
  news.lease = lease;
  outbox_.Tell(TellOp{std::move(news)});
}

}  // namespace holdfast::engine
