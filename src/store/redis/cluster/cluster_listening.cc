// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/cluster_listening.h"

#include <algorithm>
#include <utility>

namespace holdfast::redis {

void ClusterListening::SendTo(ClusterNode& node, decltype(StoreRequest::op) op, Purpose purpose) {
  asked_[++last_id_] = std::move(purpose);
  node.Submit({last_id_, std::move(op)});
}

void ClusterListening::Subscribe(uint64_t id, const KeyName& name) {
  const int slot = layout_.SlotOf(name);
  names_[slot].insert(name);
  ClusterNode* const node = host_.ListenerOf(slot);
  // Without a server nothing can be released: once there is one, whoever waits is woken.
  if (node == nullptr) return host_.Answer(id, Subscribed{});
  SendTo(*node, SubscribeOp{name}, {Purpose::Kind::kSubscribe, id});
}

void ClusterListening::Unsubscribe(const KeyName& name) {
  const int slot = layout_.SlotOf(name);
  const auto it = names_.find(slot);
  if (it == names_.end() || it->second.erase(name) == 0) return;
  if (it->second.empty()) names_.erase(it);
  if (ClusterNode* const node = host_.ListenerOf(slot)) node->Submit({0, UnsubscribeOp{name}});
}

void ClusterListening::Watch(uint64_t id, const WatchOp& op) {
  watches_.emplace(op.exact ? layout_.SlotOf({op.ns, op.prefix}) : kNoSlot, op);
  const std::vector<ClusterNode*> nodes = host_.AllUp();
  starting_[id] = nodes.size();
  for (ClusterNode* node : nodes) SendTo(*node, op, {Purpose::Kind::kWatch, id});
}

void ClusterListening::Unwatch(const UnwatchOp& op) {
  std::erase_if(watches_, [&](const auto& watch) { return op.Ends(watch.second); });
  for (ClusterNode* node : host_.AllUp()) node->Submit({0, op});
}

void ClusterListening::LookFor(ClusterNode& node, const KeyName& name) {
  ClusterNode* const owner = host_.ListenerOf(layout_.SlotOf(name));
  if (owner == nullptr || owner == &node) return;
  SendTo(*owner, InspectOp{name}, {Purpose::Kind::kLook, 0, name, &node});
}

void ClusterListening::OnNodeUp(ClusterNode& node) {
  for (const auto& [slot, names] : names_) {
    if (host_.ListenerOf(slot) != &node) continue;
    for (const KeyName& name : names) SubscribeAgain(name, node);
  }
  WatchAgain(node);
}

void ClusterListening::OnGrace(absl::Duration remaining) {
  if (!std::exchange(in_grace_, remaining > absl::ZeroDuration()) || in_grace_) return;
  for (ClusterNode* node : host_.AllUp()) WatchAgain(*node);
}

void ClusterListening::WatchAgain(ClusterNode& node) {
  for (const auto& [slot, op] : watches_) {
    SendTo(node, op, {Purpose::Kind::kWatchAgain, 0, {}, &node});
  }
}

bool ClusterListening::AwaitsWatches(const ClusterNode* node) const {
  return std::any_of(asked_.begin(), asked_.end(), [node](const auto& asked) {
    return asked.second.kind == Purpose::Kind::kWatchAgain && asked.second.node == node;
  });
}

void ClusterListening::OnMoved(int slot, ClusterNode* from, ClusterNode& to) {
  // Repeating an exact watch makes the new server read its key. Nobody waits for the response.
  for (auto watch = watches_.lower_bound({slot, {}});
       to.up() && watch != watches_.end() && watch->first == slot; ++watch) {
    SendTo(to, watch->second, {Purpose::Kind::kWatch, 0});
  }
  const auto it = names_.find(slot);
  if (it == names_.end()) return;
  for (const KeyName& name : it->second) {
    if (from != nullptr && from->up()) from->Submit({0, UnsubscribeOp{name}});
    if (to.up()) SubscribeAgain(name, to);
  }
}

void ClusterListening::SubscribeAgain(const KeyName& name, ClusterNode& node) {
  SendTo(node, SubscribeOp{name}, {Purpose::Kind::kSubscribeAgain, 0, name});
}

bool ClusterListening::IsWaitedFor(const KeyName& name) const {
  const auto it = names_.find(layout_.SlotOf(name));
  return it != names_.end() && it->second.contains(name);
}

bool ClusterListening::OnReply(const StoreReply& reply) {
  if (reply.id < kOwn) return false;
  const auto asked = asked_.extract(reply.id);
  if (asked.empty()) return true;
  const Purpose& purpose = asked.mapped();
  const bool done = std::holds_alternative<Subscribed>(reply.result);
  switch (purpose.kind) {
    case Purpose::Kind::kSubscribe:
      // A server that is gone comes back, or another has the slot then.
      host_.Answer(purpose.id, done ? reply.result : Subscribed{});
      break;
    case Purpose::Kind::kSubscribeAgain:
      if (done && IsWaitedFor(purpose.name)) {
        host_.Emit({StoreEvent::Kind::kWake, purpose.name, {}, ""});
      }
      break;
    case Purpose::Kind::kWatch:
      if (const auto* failure = std::get_if<StoreFailure>(&reply.result);
          failure != nullptr && failure->kind == StoreFailureKind::kRefused &&
          starting_.erase(purpose.id) > 0) {
        host_.Answer(purpose.id, *failure);
      }
      AnswerWatch(purpose.id);
      break;
    case Purpose::Kind::kWatchAgain:
      if (done && !AwaitsWatches(purpose.node)) {
        host_.Emit({StoreEvent::Kind::kNewsMissed, {}, {}, "a server has recovered"});
      }
      break;
    case Purpose::Kind::kLook:
      for (ClusterNode* node : host_.AllUp()) {
        if (node == purpose.node) node->store().OnLookedFor(reply.result);
      }
      break;
  }
  return true;
}

void ClusterListening::AnswerWatch(uint64_t id) {
  const auto it = starting_.find(id);
  if (it == starting_.end() || --it->second > 0) return;
  starting_.erase(it);
  host_.Answer(id, Subscribed{});
}

void ClusterListening::Clear() {
  names_.clear();
  watches_.clear();
  for (auto& [own, purpose] : std::exchange(asked_, {})) {
    if (purpose.kind != Purpose::Kind::kSubscribe) continue;
    host_.Answer(purpose.id,
                 StoreFailure{StoreFailureKind::kUnreachable, false, "the server is down"});
  }
  for (const auto& [id, owed] : std::exchange(starting_, {})) {
    host_.Answer(id, StoreFailure{StoreFailureKind::kUnreachable, false, "the server is down"});
  }
}

}  // namespace holdfast::redis
