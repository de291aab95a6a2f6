// SPDX-License-Identifier: Apache-2.0
//
// Keeps the cluster's slot map up to date, which says which primary has each hash slot. It reads
// the map from one server every second, and sooner on request. If that server does not respond or
// reports the cluster as down, it asks the next one.
//
// Everything happens on the loop's thread.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "src/store/redis/cluster/slot_map.h"
#include "src/store/redis/net/connection.h"
#include "src/store/uv_timer.h"

namespace holdfast::redis {

class MapKeeper final : private Connection::Owner {
 public:
  using OnMap = std::function<void(const SlotMap&)>;
  // No server responds. `why` is the last one's error.
  using OnNone = std::function<void(const std::string& why)>;

  // `url` has seeds, and `options` are the settings for connecting to one. `clock` outlives it.
  MapKeeper(const RedisUrl& url, Connection::Options options, uv_loop_t* loop, const Clock& clock,
            OnMap on_map, OnNone on_none);

  absl::Status Start() { return connection_.Start(); }
  void Stop();

  // The map may be out of date. Reads it once in a moment, however often this is called.
  void RefreshSoon();

 private:
  Connection::Options OptionsOf(Connection::Options options);
  void OnConnected() override;
  void OnDisconnected(const std::string& why) override;
  void Ask();
  void OnSlots(const redisReply& reply);
  void LearnServers(const SlotMap& map);

  const RedisUrl url_;
  const Clock& clock_;
  const OnMap on_map_;
  const OnNone on_none_;
  std::vector<RedisAddress> servers_;  // to ask
  size_t first_ = 0;                   // an attempt asks the server at this index plus its turn
  size_t failures_ = 0;                // how many servers have failed in a row
  Connection connection_;
  UvTimer timer_;
  size_t unanswered_ = 0;  // requests for the map
  BootTime asked_at_;
  bool soon_ = false;  // RefreshSoon() has scheduled a read
  // The cluster's state and epoch according to the current server, and the epoch of the last map.
  bool cluster_is_ok_ = false;
  uint64_t epoch_ = 0;
  uint64_t known_epoch_ = 0;
};

}  // namespace holdfast::redis
