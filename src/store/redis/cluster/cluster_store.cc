// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/cluster_store.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/store/redis/cluster/shard_registry.h"
#include "src/store/redis/protocol/request_name.h"

namespace holdfast::redis {
namespace {

// How long a request waits for some node to have its slot, and the pause between attempts.
constexpr absl::Duration kRouteTimeout = absl::Seconds(2);
constexpr absl::Duration kRouteRetryPause = absl::Milliseconds(2);

StoreFailure TemporaryFailure(std::string why) {
  return {StoreFailureKind::kRefused, false, std::move(why)};
}

}  // namespace

ClusterStore::ClusterStore(RedisStoreOptions options, const RedisUrl& url, uv_loop_t* loop)
    : options_(std::move(options)),
      url_(url),
      loop_(loop),
      clock_(*options_.clock),
      layout_(options_.prefix, 0, "any"),
      map_keeper_(
          url_, ConnectionOptions(options_, url_), loop, clock_,
          [this](const SlotMap& map) { OnMap(map); },
          [this](const std::string& why) {
            if (!AllUp().empty()) return;
            NoteDown(absl::StrCat("no server of the cluster responds; last error: ", why));
          }),
      recovery_(&topology_, options_.max_lease, options_.no_grace),
      effects_([this](ClusterRecovery::Effect& effect) { ApplyOne(effect); }),
      layout_record_(options_.prefix, std::bind_front(&ClusterStore::ConnectionFor, this), clock_),
      subscriptions_(layout_, this),
      directory_(
          layout_.OfSlot(RedisDirectory::kClusterSlot),
          [this] { return ConnectionFor(RedisDirectory::kClusterSlot); },
          [this] { RefreshMapSoon(); }),
      recovery_timer_(loop, [this] { Apply(recovery_.OnTimer(clock_.Now())); }),
      retry_timer_(loop, [] {}) {}

absl::Status ClusterStore::Start(StoreListener* listener) {
  listener_ = listener;
  return map_keeper_.Start();
}

void ClusterStore::Stop() {
  listener_ = nullptr;
  map_keeper_.Stop();
  for (const auto& [anchor, shard] : topology_.shards) ShardRegistry::Of(*shard).Stop();
  recovery_timer_.Stop();
  retry_timer_.Stop();
  for (const auto& [key, node] : topology_.nodes) ClusterNode::Of(*node).Stop();
}

void ClusterStore::ApplyOne(ClusterRecovery::Effect& effect) {
  if (const auto* to_node = std::get_if<ClusterRecovery::ToNode>(&effect)) {
    ClusterNode::Of(*to_node->node).Apply(*to_node);
  } else if (const auto* connect = std::get_if<ClusterRecovery::ConnectShard>(&effect)) {
    std::optional<RedisUrl> server;
    if (connect->primary != nullptr) server = url_.At(connect->primary->place.address);
    ShardRegistry::Of(*connect->shard).ConnectTo(std::move(server));
  } else if (const auto* check = std::get_if<ClusterRecovery::CheckShard>(&effect)) {
    ShardRegistry& registry = ShardRegistry::Of(*check->shard);
    check->check.has_value() ? registry.Send(*check->check) : registry.CheckSoon();
  } else if (const auto* end = std::get_if<ClusterRecovery::EndShardGrace>(&effect)) {
    ShardRegistry::Of(*end->shard).EndGrace();
  } else if (auto* remove = std::get_if<ClusterRecovery::RemoveShard>(&effect)) {
    remove->shard.reset();  // it signs off
  } else if (auto* write = std::get_if<ClusterRecovery::WriteLayout>(&effect)) {
    layout_record_.Write(std::move(write->layout), write->max_lease);
  } else if (const auto* timer = std::get_if<ClusterRecovery::SetTimer>(&effect)) {
    timer->after.has_value() ? recovery_timer_.Start(*timer->after) : recovery_timer_.Stop();
  } else {
    Emit(std::get<StoreEvent>(std::move(effect)));
  }
}

// ---- Slots

void ClusterStore::OnMap(const SlotMap& map) {
  // Before the map applies, so that a frozen primary counts as down when its slots move.
  for (ClusterNode* const node : AllUp()) {
    const auto is_own = [&](const auto& range) { return range.primary.id == node->place.id; };
    if (std::ranges::none_of(map.ranges, is_own)) node->connection().BreakIfOverdue();
  }
  const BootTime now = clock_.Now();
  recovery_.BeginMap(now);
  for (const SlotMap::Range& range : map.ranges) {
    if (NodeState* const node = AddNode(range.primary)) {
      if (!recovery_.GotSlotsByMigration(range.primary.id, map)) node->unused_at.reset();
    }
  }
  std::vector<NodeState*> primaries = topology_.AssignSlots(map);
  for (int slot = 0; slot < kHashSlots; ++slot) {
    if (!topology_.Retarget(slot, primaries[static_cast<size_t>(slot)], now)) continue;
    ClusterNode* const previous = UpNodeOf(slot);
    previous != nullptr ? previous->Leave(slot) : Settle(slot);
  }
  for (const auto& [key, node] : topology_.nodes) {
    if (node->slots > 0) AddShard(node->anchor);
  }
  Apply(recovery_.EndMap(std::move(primaries), clock_.Now()));
  std::ranges::move(topology_.DropUnused(), std::back_inserter(dropped_));
}

NodeState* ClusterStore::AddNode(const NodePlace& place) {
  const std::string key = ClusterTopology::KeyOf(place);
  if (topology_.nodes.contains(key)) return nullptr;
  RedisUrl url = url_.At(place.address);
  url.node = place.id;
  auto node = std::make_shared<ClusterNode>(options_, place, url, loop_, this);
  node->joined = known_ids_.insert(place.id).second && up_;
  if (node->joined) node->unused_at = topology_.CompleteAt();
  if (const NodeState* const former = topology_.WithId(place.id)) {
    node->history.Follow(former->history);
  }
  // Only a file named in the URL can fail here, and it did so before.
  if (absl::Status status = node->Start(); !status.ok()) why_down_ = status.ToString();
  return topology_.nodes.emplace(key, std::move(node)).first->second.get();
}

void ClusterStore::AddShard(int anchor) {
  if (topology_.shards.contains(anchor)) return;
  const bool no_grace = options_.no_grace && !recovery_.has_map();  // it applies only at the start
  auto registry = std::make_shared<ShardRegistry>(options_, url_, anchor, no_grace,
                                                  &last_repeat_id_, loop_, this);
  registry->Start().IgnoreError();  // an unreadable TLS file, which the node reports too
  topology_.shards.emplace(anchor, std::move(registry));
}

void ClusterStore::OnElsewhere(int slot, const RedisAddress& address) {
  RefreshMapSoon();
  topology_.Redirect(slot, address, clock_.Now());
}

void ClusterStore::Settle(int slot) {
  ClusterTopology::Route& route = topology_.route(slot);
  NodeState* const from = std::exchange(route.now, route.next);
  if (route.now == from) return;
  if (from != nullptr)
    former_clocks_.Inherit(ClusterNode::Of(*from).cautious_clock(), clock_.Now());
  if (route.now == nullptr) return;
  ClusterNode& to = ClusterNode::Of(*route.now);
  to.cautious_clock().Inherit(former_clocks_, clock_.Now());
  slots_moved_ = true;
  recovery_.OnSlotMoved(slot, from, to, clock_.Now());
  subscriptions_.OnMoved(slot, static_cast<ClusterNode*>(from), to);
  if (to.up) to.OpenSoon(slot);
}

void ClusterStore::OnActivity(NodeState& node, SlotActivity activity) {
  for (const Migration& migration : activity.migrations) {
    // A target may have no slot yet, and be missing from the map.
    const std::string& id = migration.target.id;
    if (!node.dropped && !id.empty() && topology_.WithId(id) == nullptr) AddNode(migration.target);
  }
  Apply(recovery_.OnActivity(node, std::move(activity), clock_.Now()));
}

// ---- Servers

ClusterNode* ClusterStore::UpNodeOf(int slot) const {
  NodeState* const node = topology_.route(slot).now;
  return node != nullptr && node->up ? &ClusterNode::Of(*node) : nullptr;
}

Connection* ClusterStore::ConnectionFor(int slot) const {
  ClusterNode* const node = UpNodeOf(slot);
  return node != nullptr ? &node->connection() : nullptr;
}

std::vector<ClusterNode*> ClusterStore::AllUp() const {
  std::vector<ClusterNode*> up;
  for (const auto& [key, node] : topology_.nodes) {
    if (node->up) up.push_back(&ClusterNode::Of(*node));
  }
  return up;
}

void ClusterStore::OnNodeUp(ClusterNode& node) {
  Apply(recovery_.OnNodeUp(node, clock_.Now()));
  subscriptions_.OnNodeUp(node);
  Apply(recovery_.ConnectShards());
  NoteUp(node.description);
}

void ClusterStore::OnNodeDown(ClusterNode& node, const std::string& why) {
  RefreshMapSoon();
  recovery_.OnNodeDown(node, clock_.Now());
  for (const int slot : topology_.SlotsRoutedTo(node)) Settle(slot);
  Apply(recovery_.ConnectShards());
  if (AllUp().empty()) return NoteDown(why);
  ReportUpIfReady();
}

void ClusterStore::ReportUpIfReady() {
  if (!up_ && !AllUp().empty()) NoteUp(Describe());
}

// The first kUp waits for all servers. Later each server that returns causes one, so that requests
// that waited for it are sent again.
void ClusterStore::NoteUp(const std::string& detail) {
  const auto awaits_node = [](const auto& entry) {
    return !entry.second->was_tried && entry.second->slots > 0;
  };
  const auto awaits_shard = [](const auto& entry) {
    const Shard& shard = *entry.second;
    return !shard.was_tried && shard.primary != nullptr && shard.primary->up;
  };
  if (!up_ && (std::ranges::any_of(topology_.nodes, awaits_node) ||
               std::ranges::any_of(topology_.shards, awaits_shard))) {
    return;
  }
  if (layout_state_ == Record::kReading) return;
  if (layout_state_ == Record::kUnread) {
    layout_state_ = Record::kReading;
    return layout_record_.Read(
        [this](const Layout& copy) { Apply(recovery_.OnRecordedLayout(copy, clock_.Now())); },
        [this] {
          Apply(recovery_.OnLayoutRead(clock_.Now()));
          layout_state_ = Record::kRead;
          ReportUpIfReady();
        });
  }
  up_ = true;
  why_down_.clear();
  StoreEvent up{StoreEvent::Kind::kUp, {}, {}, detail};
  up.window = 2 * limits::kStoreWindow;  // requests for new slots bypass the backlog of their node
  Emit(std::move(up));
  Apply(recovery_.OnStoreUp(clock_.Now()));
}

void ClusterStore::NoteDown(const std::string& why) {
  const bool was_up = std::exchange(up_, false);
  if (!was_up && why == why_down_) return;
  why_down_ = why;
  recovery_.OnStoreDown();
  subscriptions_.Clear();
  Emit({StoreEvent::Kind::kDown, {}, {}, why});
}

// ---- Requests

void ClusterStore::Flush() {
  if (std::exchange(slots_moved_, false)) Apply(recovery_.ConnectShards());
  // What has waited for a node was submitted earlier.
  for (StoreRequest& request : std::exchange(unrouted_, {})) Route(std::move(request));
  std::swap(queue_, flushing_);
  for (StoreRequest& request : flushing_) {
    if (const auto* reclaimed = std::get_if<ReclaimedOp>(&request.op)) {
      for (const auto& [anchor, shard] : topology_.shards) {
        ShardRegistry::Of(*shard).OnReclaimed(*reclaimed);
      }
    } else if (up_) {
      Dispatch(std::move(request));
    } else if (HasAnswer(request)) {
      Respond(request.id, StoreFailure{StoreFailureKind::kUnreachable, false, why_down_});
    }
  }
  flushing_.clear();
  for (const std::shared_ptr<NodeState>& node : dropped_) ClusterNode::Of(*node).Flush();
  dropped_.clear();
  for (const auto& [key, node] : topology_.nodes) ClusterNode::Of(*node).Flush();
  if (const bool stalled = IsPartlyStalled(); std::exchange(partly_stalled_, stalled) != stalled) {
    StoreEvent event{StoreEvent::Kind::kPartialStall, {}, {}, ""};
    event.stalled = stalled;
    Emit(std::move(event));
  }
}

bool ClusterStore::IsPartlyStalled() {
  const BootTime since = clock_.Now() - kSlowResponse;
  bool stalled = !unrouted_.empty() &&
                 topology_.route(layout_.SlotOf(NameOf(unrouted_.front()))).sought_since <= since;
  bool serves = false;
  for (const auto& [key, state] : topology_.nodes) {
    ClusterNode& node = ClusterNode::Of(*state);
    const bool silent = node.IsSilentSince(since);
    stalled = stalled || silent || node.gate().HasWaitedForMoveSince(since);
    serves = serves || (node.up && !silent);
  }
  return stalled && serves;
}

void ClusterStore::Dispatch(StoreRequest&& request) {
  if (std::holds_alternative<ListOp>(request.op)) {
    List(std::move(request));
  } else if (const auto* subscribe = std::get_if<SubscribeOp>(&request.op)) {
    subscriptions_.Subscribe(request.id, subscribe->name);
  } else if (const auto* unsubscribe = std::get_if<UnsubscribeOp>(&request.op)) {
    subscriptions_.Unsubscribe(unsubscribe->name);
  } else if (const auto* watch = std::get_if<WatchOp>(&request.op)) {
    subscriptions_.Watch(request.id, *watch);
  } else if (const auto* unwatch = std::get_if<UnwatchOp>(&request.op)) {
    subscriptions_.Unwatch(*unwatch);
  } else {
    Route(std::move(request));
  }
}

void ClusterStore::Route(StoreRequest&& request) {
  NodeState* const node = topology_.route(layout_.SlotOf(NameOf(request))).now;
  if (node != nullptr) return ClusterNode::Of(*node).Submit(std::move(request));
  Seek(std::move(request));
}

// No node has the slot, or each says that another one does. The next map may know more.
void ClusterStore::Seek(StoreRequest request) {
  ClusterTopology::Route& route = topology_.route(layout_.SlotOf(NameOf(request)));
  const BootTime now = clock_.Now();
  if (route.sought_since == BootTime()) route.sought_since = now;
  if (now - route.sought_since < kRouteTimeout) {
    RefreshMapSoon();
    if (!retry_timer_.active()) retry_timer_.Start(kRouteRetryPause);
    return unrouted_.push_back(std::move(request));
  }
  if (HasAnswer(request)) {
    Respond(request.id, TemporaryFailure("no server of the cluster has the key's hash slot"));
  }
}

void ClusterStore::Repeat(std::vector<StoreRequest> requests) {
  for (StoreRequest& request : requests) Route(std::move(request));
  retry_timer_.Start(absl::ZeroDuration());
}

void ClusterStore::HandOver(int slot, std::vector<StoreRequest> requests) {
  Settle(slot);
  for (StoreRequest& request : requests) Seek(std::move(request));
}

void ClusterStore::SendAloneTo(const RedisAddress& address, StoreRequest request) {
  for (ClusterNode* const node : AllUp()) {
    const RedisAddress& own = node->place.address;
    if (own == address || (own.hostname == address.host && own.port == address.port)) {
      return node->SendAlone(std::move(request), /*asked=*/true);
    }
  }
  RefreshMapSoon();
  Respond(request.id, TemporaryFailure("the new server of the key's hash slot is not known yet"));
}

// Lists one server after the other. The cursor names the server and holds its own cursor.
void ClusterStore::List(StoreRequest request) {
  ListOp& op = std::get<ListOp>(request.op);
  const size_t space = op.cursor.rfind(' ');
  const std::string key = space == std::string::npos ? "" : op.cursor.substr(0, space);
  const auto has_slots = [](const auto& node) { return node.second->slots > 0; };
  const auto at = std::find_if(topology_.nodes.lower_bound(key), topology_.nodes.end(), has_slots);
  if (at == topology_.nodes.end()) return Respond(request.id, ListPage{});
  op.cursor = at->first == key ? op.cursor.substr(space + 1) : "";
  lists_[request.id] = at->first;
  ClusterNode::Of(*at->second).Submit(std::move(request));
}

// ---- Responses and events

void ClusterStore::OnListed(uint64_t id, ListPage* page) {
  const auto list = lists_.extract(id);
  if (list.empty() || page == nullptr) return;
  std::string key = list.mapped();
  if (page->next_cursor.empty()) {
    const auto next = topology_.nodes.upper_bound(key);
    if (next == topology_.nodes.end()) return;
    key = next->first;
  }
  page->next_cursor = absl::StrCat(key, " ", page->next_cursor);
}

void ClusterStore::OnNodeReply(StoreReply reply) {
  if (reply.id < kFirstRepeatId && subscriptions_.OnReply(reply)) return;
  if (!lists_.empty()) OnListed(reply.id, std::get_if<ListPage>(&reply.result));
  if (const auto* granted = std::get_if<Granted>(&reply.result))
    recovery_.NoteToken(granted->token);
  // The store as a whole is still reachable.
  auto* failure = std::get_if<StoreFailure>(&reply.result);
  if (failure != nullptr && failure->kind == StoreFailureKind::kUnreachable && up_) {
    failure->kind = StoreFailureKind::kRefused;
  }
  Respond(reply.id, std::move(reply.result));
}

void ClusterStore::OnNodeEvent(StoreEvent event) {
  if (event.kind == StoreEvent::Kind::kAudience) {
    event.watched = std::ranges::any_of(
        topology_.nodes, [](const auto& node) { return ClusterNode::Of(*node.second).watched(); });
    if (std::exchange(watched_, event.watched) == event.watched) return;
  }
  Emit(std::move(event));
}

void ClusterStore::Respond(uint64_t id, Result result) {
  if (id >= kFirstRepeatId) {
    for (const auto& [anchor, shard] : topology_.shards) {
      ShardRegistry::Of(*shard).OnRepeated(id, result);
    }
  } else if (listener_ != nullptr) {
    listener_->OnStoreReply({id, std::move(result)});
  }
}

void ClusterStore::Emit(StoreEvent event) {
  if (event.kind == StoreEvent::Kind::kGrace) subscriptions_.OnGrace(event.remaining);
  if (listener_ != nullptr) listener_->OnStoreEvent(std::move(event));
}

}  // namespace holdfast::redis
