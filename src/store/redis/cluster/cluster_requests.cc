// SPDX-License-Identifier: Apache-2.0
//
// The part of the cluster's store that sends requests to their servers, and tells what comes back.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/store/redis/cluster/cluster_store.h"
#include "src/store/redis/protocol/request_name.h"

namespace holdfast::redis {
namespace {

// So long a caller waits for somebody to have the slot of his key.
constexpr absl::Duration kPatience = absl::Seconds(2);
constexpr absl::Duration kBetweenSearches = absl::Milliseconds(2);
// Estimates of a grace period's end that differ by less are the same one.
constexpr absl::Duration kGraceTolerance = absl::Milliseconds(50);

StoreFailure ForNow(std::string why) { return {StoreFailureKind::kRefused, false, std::move(why)}; }

}  // namespace

void ClusterStore::Flush() {
  for (const std::unique_ptr<ClusterNode>& node : unused_) node->Flush();
  unused_.clear();
  // What waited for a server was asked for earlier.
  for (StoreRequest& request : std::exchange(homeless_, {})) Route(std::move(request));
  for (StoreRequest& request : std::exchange(queue_, {})) {
    if (up_) {
      Dispatch(std::move(request));
    } else if (HasAnswer(request)) {
      Answer(request.id, StoreFailure{StoreFailureKind::kUnreachable, false, why_down_});
    }
  }
  for (auto& [key, node] : nodes_) node->Flush();
}

void ClusterStore::Dispatch(StoreRequest request) {
  if (std::holds_alternative<ListOp>(request.op)) {
    List(std::move(request));
  } else if (const auto* subscribe = std::get_if<SubscribeOp>(&request.op)) {
    listening_.Subscribe(request.id, subscribe->name);
  } else if (const auto* unsubscribe = std::get_if<UnsubscribeOp>(&request.op)) {
    listening_.Unsubscribe(unsubscribe->name);
  } else if (const auto* watch = std::get_if<WatchOp>(&request.op)) {
    listening_.Watch(request.id, *watch);
  } else if (std::holds_alternative<UnwatchOp>(request.op)) {
    listening_.Unwatch();
  } else if (!std::holds_alternative<ReclaimedOp>(request.op)) {  // no grace ends early here
    Route(std::move(request));
  }
}

void ClusterStore::Route(StoreRequest request) {
  const int slot = layout_.SlotOf(NameOf(request));
  ClusterNode* const node = routes_[static_cast<size_t>(slot)].now;
  if (node != nullptr) return node->Submit(std::move(request));
  Seek(std::move(request));
}

// Nobody has the slot, or each server says that another one does: the next turn may know more.
void ClusterStore::Seek(StoreRequest request) {
  SlotRoute& route = routes_[static_cast<size_t>(layout_.SlotOf(NameOf(request)))];
  const BootTime now = clock_.Now();
  if (route.sought_since == BootTime()) route.sought_since = now;
  if (now - route.sought_since < kPatience) {
    map_keeper_.AskSoon();
    if (!homeless_timer_.active()) homeless_timer_.Start(kBetweenSearches);
    return homeless_.push_back(std::move(request));
  }
  if (HasAnswer(request)) {
    Answer(request.id, ForNow("no server of the cluster has the key's hash slot"));
  }
}

void ClusterStore::HandOver(int slot, std::vector<StoreRequest> requests) {
  Settle(slot);
  for (StoreRequest& request : requests) Seek(std::move(request));
}

void ClusterStore::OnAnswerOf(int slot, bool marked) {
  if (marked) history_.NoteAnswer(slot);
  routes_[static_cast<size_t>(slot)].sought_since = BootTime();
}

void ClusterStore::HandOverLines(int slot, const std::string& life) {
  if (ClusterNode* const node = ListenerOf(slot)) node->store().TakeOverLines(slot, life);
}

void ClusterStore::LookFor(const NodeStore& store, const KeyName& name) {
  for (ClusterNode* node : AllUp()) {
    if (&node->store() == &store) listening_.LookFor(*node, name);
  }
}

void ClusterStore::OnHeard(const NodeStore& store, const HeardNews& heard) {
  for (const auto& [key, node] : nodes_) {
    if (&node->store() != &store) node->store().HearFromElsewhere(heard);
  }
}

void ClusterStore::RenewAt(const RedisAddress& address, StoreRequest renewal) {
  for (auto& [key, node] : nodes_) {
    if (node->place.address != address || !node->up()) continue;
    return node->store().RenewAlone(std::move(renewal), /*asked=*/true);
  }
  map_keeper_.AskSoon();
  Answer(renewal.id, ForNow("the server is not known yet that gets the key's hash slot"));
}

// One server after the other. The cursor is the server's, and that server's own.
void ClusterStore::List(StoreRequest request) {
  ListOp& op = std::get<ListOp>(request.op);
  const size_t space = op.cursor.rfind(' ');
  const std::string key = space == std::string::npos ? "" : op.cursor.substr(0, space);
  const auto has_slots = [](const auto& node) { return node.second->slots > 0; };
  const auto at = std::find_if(nodes_.lower_bound(key), nodes_.end(), has_slots);
  if (at == nodes_.end()) return Answer(request.id, ListPage{});
  op.cursor = at->first == key ? op.cursor.substr(space + 1) : "";
  lists_[request.id] = at->first;
  at->second->Submit(std::move(request));
}

void ClusterStore::OnListed(uint64_t id, ListPage* page) {
  const auto list = lists_.extract(id);
  if (list.empty() || page == nullptr) return;
  std::string key = list.mapped();
  if (page->next_cursor.empty()) {
    const auto next = nodes_.upper_bound(key);
    if (next == nodes_.end()) return;
    key = next->first;
  }
  page->next_cursor = absl::StrCat(key, " ", page->next_cursor);
}

void ClusterStore::OnNodeReply(StoreReply reply) {
  if (listening_.OnReply(reply)) return;
  if (!lists_.empty()) OnListed(reply.id, std::get_if<ListPage>(&reply.result));
  if (const auto* granted = std::get_if<Granted>(&reply.result)) {
    token_ = std::max(token_, granted->token);
  }
  // The store is there, and does not do it for now.
  auto* failure = std::get_if<StoreFailure>(&reply.result);
  if (failure != nullptr && failure->kind == StoreFailureKind::kUnreachable && up_) {
    failure->kind = StoreFailureKind::kRefused;
  }
  Answer(reply.id, std::move(reply.result));
}

void ClusterStore::OnNodeEvent(ClusterNode& node, StoreEvent event) {
  if (event.kind == StoreEvent::Kind::kGrace) return LearnGrace(event.remaining, event.detail);
  if (event.kind == StoreEvent::Kind::kAudience) {
    node.watched = event.watched;
    event.watched = std::any_of(nodes_.begin(), nodes_.end(),
                                [](const auto& other) { return other.second->watched; });
    if (std::exchange(watched_, event.watched) == event.watched) return;
  }
  Emit(std::move(event));
}

// Of the slot that has the longest.
void ClusterStore::LearnGrace(absl::Duration remaining, const std::string& why) {
  const BootTime until = clock_.Now() + remaining;
  if (remaining <= absl::ZeroDuration() || until < grace_until_ + kGraceTolerance) return;
  grace_until_ = until;
  grace_timer_.Start(remaining);
  if (up_) Emit({StoreEvent::Kind::kGrace, {}, remaining, why});
}

void ClusterStore::EndGrace() {
  if (!up_ || grace_until_ <= clock_.Now()) return;
  grace_was_ended_ = true;
  vouched_at_ = clock_.Now();
  for (ClusterNode* node : AllUp()) node->store().CloseSlots();
  grace_until_ = BootTime();
  grace_timer_.Start(absl::ZeroDuration());
}

NodeStore::SlotPast ClusterStore::PastOf(int slot, const NodeStore& store) const {
  NodeStore::SlotPast past;
  // First, so that what was whole then is still whole for longer.
  if (options_.no_grace || grace_was_ended_)
    past.vouched = clock_.Now() - vouched_at_.value_or(clock_.Now());
  past.whole_for = absl::InfiniteDuration();
  past.node_whole_for = store.past().WholeFor();
  const SlotRoute& route = routes_[static_cast<size_t>(slot)];
  for (const auto& [key, node] : nodes_) {
    if (node->slots == 0 || node->is_fresh()) continue;
    past.whole_for = std::min(past.whole_for,
                              node->up() ? node->store().past().WholeFor() : absl::ZeroDuration());
  }
  if (route.now != nullptr && route.now->is_fresh() && route.came_whole) {
    past.node_whole_for = past.whole_for;
  }
  past.left = history_.LostFor(slot);
  past.seen = history_.SeenFor(slot);
  past.token = token_;
  past.max_lease = history_.max_lease();
  return past;
}

bool ClusterStore::OnSlotOpened(const NodeStore& store, int slot, const std::string& marker,
                                absl::Duration grace, const std::string& why) {
  const auto at = std::find_if(nodes_.begin(), nodes_.end(),
                               [&](const auto& node) { return &node.second->store() == &store; });
  const bool in_grace = grace > absl::ZeroDuration();
  if (in_grace) LearnGrace(grace, why);
  const bool forgot = history_.Opened(slot, at->second->number, marker, in_grace);
  if (forgot) Emit({StoreEvent::Kind::kForgot, {}, {}, why});
  return forgot;
}

ClusterNode* ClusterStore::ListenerOf(int slot) {
  ClusterNode* const node = routes_[static_cast<size_t>(slot)].now;
  return node != nullptr && node->up() ? node : nullptr;
}

std::vector<ClusterNode*> ClusterStore::AllUp() {
  std::vector<ClusterNode*> up;
  for (auto& [key, node] : nodes_) {
    if (node->up()) up.push_back(node.get());
  }
  return up;
}

void ClusterStore::Answer(uint64_t id, decltype(StoreReply::result) result) {
  if (listener_ != nullptr) listener_->OnStoreReply({id, std::move(result)});
}

void ClusterStore::Emit(StoreEvent event) {
  if (listener_ != nullptr) listener_->OnStoreEvent(std::move(event));
}

}  // namespace holdfast::redis
