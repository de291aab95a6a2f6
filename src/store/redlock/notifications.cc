// SPDX-License-Identifier: Apache-2.0
#include "src/store/redlock/notifications.h"

#include <algorithm>
#include <memory>
#include <utility>

namespace holdfast::redlock {

void Notifications::Subscribe(const KeyName& name) {
  subscribed_.insert_or_assign(name, std::vector<bool>(members_.size(), true));
}

// A server that granted the last attempt is ignored. Its wake-ups only report the undos of partial
// grants, and if every waiter retried for those, they would wake each other without end.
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

void Notifications::UpdateAudience() {
  const bool watched = std::any_of(members_.begin(), members_.end(),
                                   [](const auto& member) { return member->watched(); });
  if (std::exchange(audience_, watched) == watched) return;
  StoreEvent event{StoreEvent::Kind::kAudience, {}, {}, ""};
  event.watched = watched;
  coordinator_.Emit(std::move(event));
}

// The servers cannot publish it: only this daemon knows that a quorum has granted it, and with
// which token.
void Notifications::PublishGrant(const AcquireOp& op, const Granted& granted) {
  const bool is_new = granted.hold_count == 1 && !granted.replayed && op.attempt() != nullptr;
  if (!has_watchers() || !is_new || op.attempt()->silent) return;
  KeyNews watch_event;
  watch_event.kind = KeyNews::Kind::kGranted;
  watch_event.name = op.hold.name;
  watch_event.owner = op.hold.owner;
  watch_event.hold_id = granted.hold_id;
  watch_event.session = op.hold.session;
  watch_event.mode = granted.mode;
  watch_event.token = granted.token;
  watch_event.note = op.note;
  watch_event.lease = granted.lease_remaining;
  for (const std::unique_ptr<Member>& member : members_) member->Post(TellOp{watch_event});
}

void Notifications::Resubscribe(size_t member) {
  for (const auto& [name, blocks] : subscribed_) {
    members_[member]->Ask(SubscribeOp{name}, [](const Result&) {});
  }
}

void Notifications::Unsubscribe(const KeyName& name) {
  subscribed_.erase(name);
  for (const std::unique_ptr<Member>& member : members_) member->Post(UnsubscribeOp{name});
}

void Notifications::Clear() {
  for (const auto& [name, blocks] : std::exchange(subscribed_, {})) Unsubscribe(name);
}

}  // namespace holdfast::redlock
