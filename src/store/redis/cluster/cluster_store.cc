// SPDX-License-Identifier: Apache-2.0
//
// The part of the cluster's store that knows its servers.
#include "src/store/redis/cluster/cluster_store.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"

namespace holdfast::redis {
namespace {

Connection::Options ConnectionOptions(const RedisStoreOptions& options) {
  Connection::Options out;
  out.connect_timeout = options.connect_timeout;
  out.reply_timeout = options.reply_timeout;
  out.random = options.random;
  return out;
}

std::string KeyOf(const NodePlace& place) {
  return absl::StrCat(place.id, "@", place.address.host, ":", place.address.port);
}

// From one server of a cluster to all others, within some of their heartbeats.
constexpr absl::Duration kNewsTravelsFor = absl::Seconds(5);

}  // namespace

ClusterStore::ClusterStore(RedisStoreOptions options, const RedisUrl& url, uv_loop_t* loop)
    : options_(std::move(options)),
      url_(url),
      loop_(loop),
      clock_(*options_.clock),
      layout_(options_.prefix, 0, "any"),
      map_keeper_(
          url_, ConnectionOptions(options_), loop, clock_,
          [this](const SlotMap& map) { OnMap(map); },
          [this](const std::string& why) { OnNoServer(why); }),
      history_(clock_),
      listening_(layout_, this),
      grace_timer_(loop,
                   [this] {
                     Emit({StoreEvent::Kind::kGrace, {}, {}, "it is over"});
                   }),
      homeless_timer_(loop, [] {}),
      routes_(kHashSlots) {}

ClusterStore::~ClusterStore() { Stop(); }

absl::Status ClusterStore::Start(StoreListener* listener) {
  listener_ = listener;
  return map_keeper_.Start();
}

void ClusterStore::Stop() {
  listener_ = nullptr;
  map_keeper_.Stop();
  grace_timer_.Stop();
  homeless_timer_.Stop();
  for (auto& [key, node] : nodes_) node->store().Stop();
}

void ClusterStore::OnMap(const SlotMap& map) {
  for (auto& [key, node] : nodes_) node->slots = 0;
  std::vector<ClusterNode*> owners(kHashSlots);
  for (const SlotMap::Range& range : map.ranges) {
    ClusterNode* const node = NodeAt(range.primary);
    node->slots += static_cast<size_t>(range.last - range.first + 1);
    std::fill(owners.begin() + range.first, owners.begin() + range.last + 1, node);
  }
  for (int slot = 0; slot < kHashSlots; ++slot) {
    SlotRoute& route = routes_[static_cast<size_t>(slot)];
    // Whoever said this may not have heard yet what the slot's own server has.
    const bool knows_better =
        route.next != nullptr && route.next->up() && clock_.Now() - route.told_at < kNewsTravelsFor;
    if (!knows_better) route.next = owners[static_cast<size_t>(slot)];
    if (route.now == route.next) continue;
    if (route.now != nullptr && route.now->up()) {
      route.now->store().Leave(slot);
    } else {
      Settle(slot);
    }
  }
  DropUnused();
}

ClusterNode* ClusterStore::NodeAt(const NodePlace& place) {
  std::unique_ptr<ClusterNode>& node = nodes_[KeyOf(place)];
  if (node == nullptr) {
    RedisUrl url = url_.At(place.address);
    url.node = place.id;
    NodeStore::Cluster* const cluster = this;
    ClusterNode::Owner* const owner = this;
    auto store = std::make_unique<NodeStore>(options_, std::move(url), loop_, cluster);
    node = std::make_unique<ClusterNode>(history_.NewServer(), place, std::move(store), owner);
    node->joined = up_ && known_ids_.insert(place.id).second;
    // What can fail here is a file of the URL's, and did so before.
    if (absl::Status status = node->Start(); !status.ok()) why_down_ = status.ToString();
  }
  return node.get();
}

void ClusterStore::DropUnused() {
  for (auto it = nodes_.begin(); it != nodes_.end();) {
    ClusterNode* const node = it->second.get();
    const bool used = node->slots > 0 || node->up() || !node->was_tried() ||
                      std::any_of(routes_.begin(), routes_.end(), [&](const SlotRoute& route) {
                        return route.now == node || route.next == node;
                      });
    if (used) {
      ++it;
      continue;
    }
    unused_.push_back(std::move(it->second));
    it = nodes_.erase(it);
  }
}

// What was asked of the slot's last server is answered.
void ClusterStore::Settle(int slot) {
  SlotRoute& route = routes_[static_cast<size_t>(slot)];
  ClusterNode* const from = std::exchange(route.now, route.next);
  if (route.now == nullptr || route.now == from) return;
  route.came_whole = from != nullptr && from->up();
  listening_.OnMoved(slot, from, *route.now);
  if (route.now->up()) route.now->store().LookAfter(slot);
}

void ClusterStore::OnElsewhere(int slot, const RedisAddress& address) {
  map_keeper_.AskSoon();
  const auto at = std::find_if(nodes_.begin(), nodes_.end(), [&](const auto& node) {
    return node.second->place.address == address;
  });
  SlotRoute& route = routes_[static_cast<size_t>(slot)];
  route.next = at == nodes_.end() ? nullptr : at->second.get();
  route.told_at = clock_.Now();
}

int ClusterStore::AnySlotOf(const NodeStore& store) const {
  for (size_t slot = 0; slot < routes_.size(); ++slot) {
    const SlotRoute& route = routes_[slot];
    if (route.now != nullptr && &route.now->store() == &store) return static_cast<int>(slot);
  }
  return kNoSlot;
}

void ClusterStore::OnNodeUp(ClusterNode& node) {
  const NodePast& past = node.store().past();
  history_.NoteUp(node.number, past.lives());
  const absl::Duration grace = options_.max_lease - past.WholeFor();
  const bool vouched = options_.no_grace && !vouched_at_.has_value();
  if (grace > absl::ZeroDuration() && !vouched && !node.is_fresh()) {
    LearnGrace(grace, "a server of the cluster may have lost data");
    history_.NoteForgotten();
    // Also where it comes back from an outage of all: who held something then has it put back.
    if (vouched_at_.has_value()) {
      Emit({StoreEvent::Kind::kForgot, {}, {}, node.store().Describe()});
    }
    for (size_t slot = 0; slot < routes_.size(); ++slot) {
      if (routes_[slot].now == &node) node.store().LookAfter(static_cast<int>(slot));
    }
  }
  listening_.OnNodeUp(node);
  NoteUp(node.store().Describe());
}

void ClusterStore::OnNodeDown(ClusterNode& node, const std::string& why) {
  history_.NoteDown(node.number);
  map_keeper_.AskSoon();
  for (size_t slot = 0; slot < routes_.size(); ++slot) {
    if (routes_[slot].now == &node && routes_[slot].next != &node) Settle(static_cast<int>(slot));
  }
  if (AllUp().empty()) return NoteDown(why);
  if (!up_) NoteUp(Describe());  // the others were waited for, and this one
}

void ClusterStore::OnNoServer(const std::string& why) {
  if (AllUp().empty())
    NoteDown(absl::StrCat("no server of the cluster answers; the last one: ", why));
}

// At first all are waited for. Whoever has waited for one that comes back asks again, so that is
// told each time.
void ClusterStore::NoteUp(const std::string& detail) {
  const auto is_settled = [](const auto& node) {
    return node.second->was_tried() || node.second->slots == 0;
  };
  if (!up_ && !std::all_of(nodes_.begin(), nodes_.end(), is_settled)) return;
  if (!std::exchange(up_, true)) {
    why_down_.clear();
    if (!vouched_at_.has_value()) vouched_at_ = clock_.Now();
  }
  StoreEvent up{StoreEvent::Kind::kUp, {}, {}, detail};
  up.window = 2 * limits::kStoreWindow;  // requests for new slots bypass the backlog of their node
  Emit(std::move(up));
  const absl::Duration grace = grace_until_ - clock_.Now();
  if (grace > absl::ZeroDuration()) {
    Emit({StoreEvent::Kind::kGrace, {}, grace, "a server of the cluster may have lost data"});
  }
}

void ClusterStore::NoteDown(const std::string& why) {
  const bool was_up = std::exchange(up_, false);
  if (!was_up && why == why_down_) return;
  why_down_ = why;
  listening_.Clear();
  Emit({StoreEvent::Kind::kDown, {}, {}, why});
}

}  // namespace holdfast::redis
