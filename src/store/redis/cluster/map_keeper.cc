// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/map_keeper.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "src/store/redis/net/unreachable.h"

namespace holdfast::redis {
namespace {

constexpr absl::Duration kMapRefreshInterval = absl::Seconds(1);
constexpr absl::Duration kSoon = absl::Milliseconds(50);

// A line of CLUSTER INFO.
absl::string_view ValueOf(absl::string_view info, absl::string_view name) {
  for (absl::string_view line : absl::StrSplit(info, "\r\n")) {
    if (absl::ConsumePrefix(&line, name) && absl::ConsumePrefix(&line, ":")) return line;
  }
  return "";
}

}  // namespace

MapKeeper::MapKeeper(const RedisUrl& url, Connection::Options options, uv_loop_t* loop,
                     const Clock& clock, OnMap on_map, OnNone on_none)
    : url_(url),
      clock_(clock),
      on_map_(std::move(on_map)),
      on_none_(std::move(on_none)),
      servers_(url.seeds),
      connection_(OptionsOf(std::move(options)), loop, clock, this),
      timer_(loop, [this] { Ask(); }) {}

Connection::Options MapKeeper::OptionsOf(Connection::Options options) {
  options.url = url_.At(url_.seeds[0]);
  options.max_pause = kMapRefreshInterval;
  options.find = [this](size_t turn, const Connection::Found& found) {
    found(url_.At(servers_[(first_ + turn) % servers_.size()]));
  };
  return options;
}

void MapKeeper::Stop() {
  timer_.Stop();
  connection_.Stop();
}

void MapKeeper::RefreshSoon() {
  if (std::exchange(soon_, true)) return;
  if (connection_.connected()) timer_.Start(kSoon);
}

void MapKeeper::OnConnected() { Ask(); }

void MapKeeper::OnDisconnected(const std::string& why) {
  timer_.Stop();
  if (++failures_ >= servers_.size()) on_none_(why);
}

void MapKeeper::Ask() {
  soon_ = false;
  timer_.Start(kMapRefreshInterval);
  connection_.Call({"CLUSTER", "INFO"}, [this](const redisReply* reply) {
    const absl::string_view info = TextOf(reply);
    cluster_is_ok_ = ValueOf(info, "cluster_state") == "ok";
    if (!absl::SimpleAtoi(ValueOf(info, "cluster_current_epoch"), &epoch_)) epoch_ = 0;
  });
  const bool asked = connection_.Call({"CLUSTER", "SLOTS"}, [this](const redisReply* reply) {
    --unanswered_;
    if (reply != nullptr) OnSlots(*reply);
  });
  // A server that has stalled may answer all requests with what it knew at the first.
  if (asked && unanswered_++ == 0) asked_at_ = clock_.Now();
  connection_.Flush();
}

void MapKeeper::OnSlots(const redisReply& reply) {
  const RedisUrl& server = connection_.server();
  SlotMap map;
  map.asked_at = asked_at_;
  if (IsError(&reply)) return connection_.Break(WhyUnfit("CLUSTER SLOTS", TextOf(&reply)));
  if (!ParseSlotMap(reply, {server.host, server.port}, &map)) {
    return connection_.Break(absl::StrCat("cannot parse the slot map of ", server.Describe()));
  }
  // A lower epoch comes from a server that is out of date. If all servers report one, the cluster
  // has been replaced.
  const bool is_old = epoch_ < known_epoch_ && failures_ < servers_.size();
  if (is_old || map.ranges.empty()) {
    return connection_.Break(
        absl::StrCat("the cluster's server at ", server.Describe(), " reports no slots"));
  }
  known_epoch_ = epoch_;
  LearnServers(map);
  if (cluster_is_ok_) {
    failures_ = 0;
    connection_.Healthy();
  }
  on_map_(map);
  // Another server may know of a new primary.
  if (!cluster_is_ok_) connection_.Break("the store's cluster is down");
}

void MapKeeper::LearnServers(const SlotMap& map) {
  const RedisAddress asked{connection_.server().host, connection_.server().port};
  std::vector<RedisAddress> known = url_.seeds;
  const auto add = [&](const RedisAddress& address) {
    if (std::find(known.begin(), known.end(), address) == known.end()) known.push_back(address);
  };
  for (const SlotMap::Range& range : map.ranges) add(range.primary.address);
  for (const RedisAddress& replica : map.replicas) add(replica);
  if (known == servers_) return;
  servers_ = std::move(known);
  const auto at = std::find(servers_.begin(), servers_.end(), asked);
  // The next attempt goes to the server after this one.
  first_ = static_cast<size_t>(at - servers_.begin()) - connection_.turn();
}

}  // namespace holdfast::redis
