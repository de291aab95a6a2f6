// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/cluster_subscriptions.h"

#include <algorithm>
#include <utility>

#include "src/store/redis/cluster/cluster_store.h"

namespace holdfast::redis {

void ClusterSubscriptions::SendTo(ClusterNode& node, decltype(StoreRequest::op) op,
                                  Purpose purpose) {
  pending_[++last_id_] = std::move(purpose);
  node.Submit({last_id_, std::move(op)});
}

void ClusterSubscriptions::Subscribe(uint64_t id, const KeyName& name) {
  const int slot = layout_.SlotOf(name);
  names_[slot].insert(name);
  ClusterNode* const node = cluster_.UpNodeOf(slot);
  // Without a server nothing can be released: once there is one, all waiters are woken.
  if (node == nullptr) return cluster_.Respond(id, Subscribed{});
  SendTo(*node, SubscribeOp{name}, {Purpose::Kind::kSubscribe, id});
}

void ClusterSubscriptions::Unsubscribe(const KeyName& name) {
  const int slot = layout_.SlotOf(name);
  const auto it = names_.find(slot);
  if (it == names_.end() || it->second.erase(name) == 0) return;
  if (it->second.empty()) names_.erase(it);
  if (ClusterNode* const node = cluster_.UpNodeOf(slot)) node->Submit({0, UnsubscribeOp{name}});
}

void ClusterSubscriptions::Watch(uint64_t id, const WatchOp& op) {
  watches_.emplace(op.exact ? layout_.SlotOf({op.ns, op.prefix}) : kNoSlot, op);
  const std::vector<ClusterNode*> nodes = cluster_.AllUp();
  starting_[id] = nodes.size();
  for (ClusterNode* node : nodes) SendTo(*node, op, {Purpose::Kind::kWatch, id});
}

void ClusterSubscriptions::Unwatch(const UnwatchOp& op) {
  std::erase_if(watches_, [&](const auto& watch) { return op.Ends(watch.second); });
  for (ClusterNode* node : cluster_.AllUp()) node->Submit({0, op});
}

void ClusterSubscriptions::ReadElsewhere(ClusterNode& node, const KeyName& name) {
  ClusterNode* const owner = cluster_.UpNodeOf(layout_.SlotOf(name));
  if (node.dropped || !node.up || owner == nullptr || owner == &node) return;
  SendTo(*owner, InspectOp{name}, {Purpose::Kind::kRead, 0, name, &node});
}

void ClusterSubscriptions::OnNodeUp(ClusterNode& node) {
  for (const auto& [slot, names] : names_) {
    if (cluster_.UpNodeOf(slot) != &node) continue;
    for (const KeyName& name : names) SubscribeAgain(name, node);
  }
  WatchAgain(node);
}

void ClusterSubscriptions::OnGrace(absl::Duration remaining) {
  if (!std::exchange(in_grace_, remaining > absl::ZeroDuration()) || in_grace_) return;
  for (ClusterNode* node : cluster_.AllUp()) WatchAgain(*node);
}

void ClusterSubscriptions::WatchAgain(ClusterNode& node) {
  for (const auto& [slot, op] : watches_) {
    SendTo(node, op, {Purpose::Kind::kWatchAgain, 0, {}, &node});
  }
}

bool ClusterSubscriptions::AwaitsWatches(const ClusterNode* node) const {
  return std::any_of(pending_.begin(), pending_.end(), [node](const auto& asked) {
    return asked.second.kind == Purpose::Kind::kWatchAgain && asked.second.node == node;
  });
}

void ClusterSubscriptions::OnMoved(int slot, ClusterNode* from, ClusterNode& to) {
  // Repeating an exact watch makes the new server read its key. The response is ignored.
  for (auto watch = watches_.lower_bound({slot, {}});
       to.up && watch != watches_.end() && watch->first == slot; ++watch) {
    SendTo(to, watch->second, {Purpose::Kind::kWatch, 0});
  }
  const auto it = names_.find(slot);
  if (it == names_.end()) return;
  for (const KeyName& name : it->second) {
    if (from != nullptr && from->up) from->Submit({0, UnsubscribeOp{name}});
    if (to.up) SubscribeAgain(name, to);
  }
}

void ClusterSubscriptions::SubscribeAgain(const KeyName& name, ClusterNode& node) {
  SendTo(node, SubscribeOp{name}, {Purpose::Kind::kSubscribeAgain, 0, name});
}

bool ClusterSubscriptions::IsWaitedFor(const KeyName& name) const {
  const auto it = names_.find(layout_.SlotOf(name));
  return it != names_.end() && it->second.contains(name);
}

bool ClusterSubscriptions::OnReply(const StoreReply& reply) {
  if (reply.id < kFirstOwnId) return false;
  const auto asked = pending_.extract(reply.id);
  if (asked.empty()) return true;
  const Purpose& purpose = asked.mapped();
  const bool done = std::holds_alternative<Subscribed>(reply.result);
  switch (purpose.kind) {
    case Purpose::Kind::kSubscribe:
      // A server that is gone comes back, or another has the slot then.
      cluster_.Respond(purpose.id, done ? reply.result : Subscribed{});
      break;
    case Purpose::Kind::kSubscribeAgain:
      if (done && IsWaitedFor(purpose.name)) {
        cluster_.Emit({StoreEvent::Kind::kWake, purpose.name, {}, ""});
      }
      break;
    case Purpose::Kind::kWatch:
      if (const auto* failure = std::get_if<StoreFailure>(&reply.result);
          failure != nullptr && failure->kind == StoreFailureKind::kRefused &&
          starting_.erase(purpose.id) > 0) {
        cluster_.Respond(purpose.id, *failure);
      }
      RespondToWatch(purpose.id);
      break;
    case Purpose::Kind::kWatchAgain:
      if (done && !AwaitsWatches(purpose.node)) {
        cluster_.Emit({StoreEvent::Kind::kNewsMissed, {}, {}, "a server has recovered"});
      }
      break;
    case Purpose::Kind::kRead:
      for (ClusterNode* node : cluster_.AllUp()) {
        if (node == purpose.node) node->OnReadElsewhere(reply.result);
      }
      break;
  }
  return true;
}

void ClusterSubscriptions::RespondToWatch(uint64_t id) {
  const auto it = starting_.find(id);
  if (it == starting_.end() || --it->second > 0) return;
  starting_.erase(it);
  cluster_.Respond(id, Subscribed{});
}

void ClusterSubscriptions::Clear() {
  names_.clear();
  watches_.clear();
  for (auto& [own, purpose] : std::exchange(pending_, {})) {
    if (purpose.kind != Purpose::Kind::kSubscribe) continue;
    cluster_.Respond(purpose.id,
                     StoreFailure{StoreFailureKind::kUnreachable, false, "the server is down"});
  }
  for (const auto& [id, owed] : std::exchange(starting_, {})) {
    cluster_.Respond(id, StoreFailure{StoreFailureKind::kUnreachable, false, "the server is down"});
  }
}

}  // namespace holdfast::redis
