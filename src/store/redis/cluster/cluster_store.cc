// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/cluster_store.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/store/redis/protocol/request_name.h"

namespace holdfast::redis {
namespace {

// How long a request waits for some node to have its slot, and the pause between attempts.
constexpr absl::Duration kRouteTimeout = absl::Seconds(2);
constexpr absl::Duration kRouteRetryPause = absl::Milliseconds(2);

StoreFailure ForNow(std::string why) { return {StoreFailureKind::kRefused, false, std::move(why)}; }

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
      nodes_(clock_, this),
      shards_(options_, url_, nodes_, loop, this),
      grace_(options_, &nodes_, &shards_, loop,
             [this](StoreEvent event) { Emit(std::move(event)); }),
      listening_(layout_, this),
      directory_(
          layout_.OfSlot(RedisDirectory::kClusterSlot),
          [this] { return nodes_.ConnectionFor(RedisDirectory::kClusterSlot); },
          [this] { map_keeper_.AskSoon(); }),
      retry_timer_(loop, [] {}) {}

absl::Status ClusterStore::Start(StoreListener* listener) {
  listener_ = listener;
  return map_keeper_.Start();
}

void ClusterStore::Stop() {
  listener_ = nullptr;
  map_keeper_.Stop();
  shards_.Stop();
  grace_.Stop();
  retry_timer_.Stop();
  for (const auto& [key, node] : nodes_.all()) node->store().Stop();
}

// ---- Servers

void ClusterStore::OnMap(const SlotMap& map) {
  // Before the map applies, so that a frozen primary counts as down when its slots move.
  for (ClusterNode* const node : nodes_.AllUp()) {
    const auto is_own = [&](const auto& range) { return range.primary.id == node->place.id; };
    if (std::ranges::none_of(map.ranges, is_own)) node->store().connection().BreakIfOverdue();
  }
  grace_.moves().BeforeMap();
  shards_.Apply(nodes_.Apply(map));
  grace_.moves().AfterMap();
  nodes_.DropUnused();
}

std::unique_ptr<ClusterNode> ClusterStore::MakeNode(const NodePlace& place) {
  RedisUrl url = url_.At(place.address);
  url.node = place.id;
  NodeStore::Cluster* const cluster = this;
  ClusterNode::Owner* const owner = this;
  auto store = std::make_unique<NodeStore>(options_, url, loop_, cluster);
  auto node = std::make_unique<ClusterNode>(place, std::move(store), owner);
  node->joined = known_ids_.insert(place.id).second && up_;
  // Only a file named in the URL can fail here, and it did so before.
  if (absl::Status status = node->Start(); !status.ok()) why_down_ = status.ToString();
  return node;
}

void ClusterStore::OnSlotMoved(int slot, ClusterNode* from, ClusterNode& to) {
  slots_moved_ = true;
  grace_.moves().OnSlotMoved(slot, from, to);
  listening_.OnMoved(slot, from, to);
  if (to.up()) to.store().LookAfter(slot);
}

void ClusterStore::OnElsewhere(int slot, const RedisAddress& address) {
  map_keeper_.AskSoon();
  nodes_.Redirect(slot, address);
}

void ClusterStore::OnNodeUp(ClusterNode& node) {
  grace_.OnNodeUp(node);
  listening_.OnNodeUp(node);
  shards_.Connect();
  NoteUp(node.store().Describe());
}

void ClusterStore::OnNodeDown(ClusterNode& node, const std::string& why) {
  map_keeper_.AskSoon();
  grace_.moves().OnNodeDown(node);
  nodes_.SettleAllOf(node);
  shards_.Connect();
  if (AllUp().empty()) return NoteDown(why);
  if (!up_) NoteUp(Describe());  // this was the last one to wait for
}

void ClusterStore::OnShardTried() {
  if (!up_ && !AllUp().empty()) NoteUp(Describe());
}

// The first kUp waits for all servers. Later each server that returns causes one, so that requests
// that waited for it are sent again.
void ClusterStore::NoteUp(const std::string& detail) {
  const auto was_tried = [](const auto& node) {
    return node.second->was_tried() || node.second->slots == 0;
  };
  const NodeSet::Nodes& nodes = nodes_.all();
  if (!up_ && !(std::all_of(nodes.begin(), nodes.end(), was_tried) && shards_.AllTried())) return;
  if (layout_record_ == Record::kReading) return;
  if (layout_record_ == Record::kUnread) {
    layout_record_ = Record::kReading;
    return grace_.moves().ReadRecord([this] {
      layout_record_ = Record::kRead;
      OnShardTried();
    });
  }
  up_ = true;
  why_down_.clear();
  StoreEvent up{StoreEvent::Kind::kUp, {}, {}, detail};
  up.window = 2 * limits::kStoreWindow;  // requests for new slots bypass the backlog of their node
  Emit(std::move(up));
  grace_.OnStoreUp();
}

void ClusterStore::NoteDown(const std::string& why) {
  const bool was_up = std::exchange(up_, false);
  if (!was_up && why == why_down_) return;
  why_down_ = why;
  grace_.OnStoreDown();
  listening_.Clear();
  Emit({StoreEvent::Kind::kDown, {}, {}, why});
}

// ---- Requests

void ClusterStore::Flush() {
  if (std::exchange(slots_moved_, false)) shards_.Connect();
  // What has waited for a node was submitted earlier.
  for (StoreRequest& request : std::exchange(unrouted_, {})) Route(std::move(request));
  std::swap(queue_, flushing_);
  for (StoreRequest& request : flushing_) {
    if (const auto* reclaimed = std::get_if<ReclaimedOp>(&request.op)) {
      shards_.ForEach([&](ShardRegistry& shard) { shard.OnReclaimed(*reclaimed); });
    } else if (up_) {
      Dispatch(std::move(request));
    } else if (HasAnswer(request)) {
      Answer(request.id, StoreFailure{StoreFailureKind::kUnreachable, false, why_down_});
    }
  }
  flushing_.clear();
  nodes_.Flush();
}

void ClusterStore::Dispatch(StoreRequest&& request) {
  if (std::holds_alternative<ListOp>(request.op)) {
    List(std::move(request));
  } else if (const auto* subscribe = std::get_if<SubscribeOp>(&request.op)) {
    listening_.Subscribe(request.id, subscribe->name);
  } else if (const auto* unsubscribe = std::get_if<UnsubscribeOp>(&request.op)) {
    listening_.Unsubscribe(unsubscribe->name);
  } else if (const auto* watch = std::get_if<WatchOp>(&request.op)) {
    listening_.Watch(request.id, *watch);
  } else if (const auto* unwatch = std::get_if<UnwatchOp>(&request.op)) {
    listening_.Unwatch(*unwatch);
  } else {
    Route(std::move(request));
  }
}

void ClusterStore::Route(StoreRequest&& request) {
  ClusterNode* const node = nodes_.route(layout_.SlotOf(NameOf(request))).now;
  if (node != nullptr) return node->Submit(std::move(request));
  Seek(std::move(request));
}

// No node has the slot, or each says that another one does. The next map may know more.
void ClusterStore::Seek(StoreRequest request) {
  NodeSet::Route& route = nodes_.route(layout_.SlotOf(NameOf(request)));
  const BootTime now = clock_.Now();
  if (route.sought_since == BootTime()) route.sought_since = now;
  if (now - route.sought_since < kRouteTimeout) {
    map_keeper_.AskSoon();
    if (!retry_timer_.active()) retry_timer_.Start(kRouteRetryPause);
    return unrouted_.push_back(std::move(request));
  }
  if (HasAnswer(request)) {
    Answer(request.id, ForNow("no server of the cluster has the key's hash slot"));
  }
}

void ClusterStore::Repeat(std::vector<StoreRequest> requests) {
  for (StoreRequest& request : requests) Route(std::move(request));
  retry_timer_.Start(absl::ZeroDuration());
}

void ClusterStore::HandOver(int slot, std::vector<StoreRequest> requests) {
  nodes_.Settle(slot);
  for (StoreRequest& request : requests) Seek(std::move(request));
}

void ClusterStore::HandOverLines(int slot, const std::string& life) {
  if (ClusterNode* const node = ListenerOf(slot)) node->store().TakeOverLines(slot, life);
}

void ClusterStore::LookFor(const NodeStore& store, const KeyName& name) {
  ClusterNode* const node = nodes_.Find(store);
  if (node != nullptr && node->up()) listening_.LookFor(*node, name);
}

void ClusterStore::RenewAt(const RedisAddress& address, StoreRequest renewal) {
  if (ClusterNode* const node = nodes_.UpAt(address)) {
    return node->store().RenewAlone(std::move(renewal), /*asked=*/true);
  }
  map_keeper_.AskSoon();
  Answer(renewal.id, ForNow("the new server of the key's hash slot is not known yet"));
}

// Lists one server after the other. The cursor names the server and holds its own cursor.
void ClusterStore::List(StoreRequest request) {
  ListOp& op = std::get<ListOp>(request.op);
  const size_t space = op.cursor.rfind(' ');
  const std::string key = space == std::string::npos ? "" : op.cursor.substr(0, space);
  const auto has_slots = [](const auto& node) { return node.second->slots > 0; };
  const auto at = std::find_if(nodes_.all().lower_bound(key), nodes_.all().end(), has_slots);
  if (at == nodes_.all().end()) return Answer(request.id, ListPage{});
  op.cursor = at->first == key ? op.cursor.substr(space + 1) : "";
  lists_[request.id] = at->first;
  at->second->Submit(std::move(request));
}

bool ClusterStore::IsRoutedTo(int slot, const NodeStore& store) {
  ClusterNode* const node = nodes_.route(slot).now;
  return node != nullptr && &node->store() == &store;
}

ClusterNode* ClusterStore::ListenerOf(int slot) {
  ClusterNode* const node = nodes_.route(slot).now;
  return node != nullptr && node->up() ? node : nullptr;
}

// ---- Responses and events

void ClusterStore::OnListed(uint64_t id, ListPage* page) {
  const auto list = lists_.extract(id);
  if (list.empty() || page == nullptr) return;
  std::string key = list.mapped();
  if (page->next_cursor.empty()) {
    const auto next = nodes_.all().upper_bound(key);
    if (next == nodes_.all().end()) return;
    key = next->first;
  }
  page->next_cursor = absl::StrCat(key, " ", page->next_cursor);
}

void ClusterStore::OnNodeReply(StoreReply reply) {
  if (reply.id < kFirstRepeatId && listening_.OnReply(reply)) return;
  if (!lists_.empty()) OnListed(reply.id, std::get_if<ListPage>(&reply.result));
  if (const auto* granted = std::get_if<Granted>(&reply.result)) grace_.NoteToken(granted->token);
  // The store as a whole is still reachable.
  auto* failure = std::get_if<StoreFailure>(&reply.result);
  if (failure != nullptr && failure->kind == StoreFailureKind::kUnreachable && up_) {
    failure->kind = StoreFailureKind::kRefused;
  }
  Answer(reply.id, std::move(reply.result));
}

void ClusterStore::OnNodeEvent(ClusterNode& node, StoreEvent event) {
  if (event.kind == StoreEvent::Kind::kAudience) {
    node.watched = event.watched;
    event.watched = std::any_of(nodes_.all().begin(), nodes_.all().end(),
                                [](const auto& other) { return other.second->watched; });
    if (std::exchange(watched_, event.watched) == event.watched) return;
  }
  Emit(std::move(event));
}

void ClusterStore::OnAnswerOf(int slot, bool marked) {
  if (marked) grace_.history().NoteAnswer(slot);
  nodes_.route(slot).sought_since = BootTime();
}

bool ClusterStore::OnSlotOpened(const NodeStore& store, const NodeStore::OpenedSlot& opened,
                                BootTime sent) {
  grace_.moves().OnSlotOpened(opened.slot, sent);
  ClusterNode* const node = nodes_.Find(store);
  return node != nullptr && grace_.OnSlotOpened(*node, opened);
}

void ClusterStore::OnMigrations(const NodeStore& store, const MigrationWatch::View& before) {
  if (ClusterNode* const node = nodes_.Find(store)) grace_.moves().OnMigrations(*node, before);
}

void ClusterStore::OnGrace(const NodeStore& store, absl::Duration remaining,
                           const std::string& why) {
  if (ClusterNode* const node = nodes_.Find(store)) grace_.Learn(*node, remaining, why);
}

void ClusterStore::OnHeard(const NodeStore& store, const HeardNews& heard) {
  for (const auto& [key, node] : nodes_.all()) {
    if (&node->store() != &store) node->store().HearFromElsewhere(heard);
  }
}

uint64_t ClusterStore::OnShardLostData(const std::string& why) {
  Emit({StoreEvent::Kind::kForgot, {}, {}, why});
  return losses_;
}

void ClusterStore::Answer(uint64_t id, Result result) {
  if (id >= kFirstRepeatId) {
    return shards_.ForEach([&](ShardRegistry& shard) { shard.OnRepeated(id, result); });
  }
  if (listener_ != nullptr) listener_->OnStoreReply({id, std::move(result)});
}

void ClusterStore::Emit(StoreEvent event) {
  if (event.kind == StoreEvent::Kind::kForgot) ++losses_;
  if (event.kind == StoreEvent::Kind::kGrace) listening_.OnGrace(event.remaining);
  if (listener_ != nullptr) listener_->OnStoreEvent(std::move(event));
}

}  // namespace holdfast::redis
