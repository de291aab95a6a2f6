// SPDX-License-Identifier: Apache-2.0
#include "src/store/redlock/notifications.h"

#include <algorithm>
#include <memory>
#include <utility>

namespace holdfast::redlock {

void Notifications::Subscribe(const KeyName& name) {
  subscribed_.insert_or_assign(name, std::vector<bool>(members_.size(), true));
}

// A server that did not stand in the way of the last attempt has nothing to tell: there somebody
// else gave up what he had for a moment, and if all who wait tried again for that, they would wake
// each other without end.
void Notifications::NoteBlockers(const KeyName& name, const Votes& votes) {
  const auto it = subscribed_.find(name);
  if (it == subscribed_.end()) return;
  it->second.assign(members_.size(), true);
  for (const Votes::Vote& vote : votes.given) {
    if (std::holds_alternative<Granted>(vote.result)) it->second[vote.member] = false;
  }
}

void Notifications::NoteLateVote(const KeyName& name, const Votes::Vote& vote) {
  const auto it = subscribed_.find(name);
  if (it == subscribed_.end()) return;
  it->second[vote.member] = !std::holds_alternative<Granted>(vote.result);
}

void Notifications::OnWake(size_t member, StoreEvent event) {
  const auto it = subscribed_.find(event.name);
  if (it == subscribed_.end() || !it->second[member]) return;
  event.daemon.clear();
  coordinator_.Emit(std::move(event));
}

void Notifications::MindAudience() {
  const bool watched = std::any_of(members_.begin(), members_.end(),
                                   [](const auto& member) { return member->watched(); });
  if (std::exchange(audience_, watched) == watched) return;
  StoreEvent event{StoreEvent::Kind::kAudience, {}, {}, ""};
  event.watched = watched;
  coordinator_.Emit(std::move(event));
}

// The servers cannot: a grant is one only now, and has its token from all of them together.
void Notifications::TellGranted(const AcquireOp& op, const Granted& granted) {
  const bool is_new = granted.hold_count == 1 && !granted.replayed && op.attempt() != nullptr;
  if (!is_heard() || !is_new || op.attempt()->silent) return;
  KeyNews news;
  news.kind = KeyNews::Kind::kGranted;
  news.name = op.hold.name;
  news.owner = op.hold.owner;
  news.hold_id = granted.hold_id;
  news.session = op.hold.session;
  news.mode = granted.mode;
  news.token = granted.token;
  news.note = op.note;
  news.lease = granted.lease_remaining;
  for (const std::unique_ptr<Member>& member : members_) member->Tell(TellOp{news});
}

void Notifications::Resubscribe(size_t member) {
  for (const auto& [name, blocks] : subscribed_) {
    members_[member]->Ask(SubscribeOp{name}, [](const Result&) {});
  }
}

void Notifications::Unsubscribe(const KeyName& name) {
  subscribed_.erase(name);
  for (const std::unique_ptr<Member>& member : members_) member->Tell(UnsubscribeOp{name});
}

void Notifications::Clear() {
  for (const auto& [name, blocks] : std::exchange(subscribed_, {})) Unsubscribe(name);
}

}  // namespace holdfast::redlock
