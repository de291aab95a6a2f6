// SPDX-License-Identifier: Apache-2.0
//
// Knows which server of a cluster has which hash slots: asks one of them each second, and at once
// when somebody finds that it has changed. Where one does not answer, or says that it has lost the
// others, the next one is asked.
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
  // No server answers; `why` is the last one's.
  using OnNone = std::function<void(const std::string& why)>;

  // `url` has seeds. The rest of `options` is how to connect to one of them; `clock` outlives it.
  MapKeeper(const RedisUrl& url, Connection::Options options, uv_loop_t* loop, const Clock& clock,
            OnMap on_map, OnNone on_none);

  absl::Status Start() { return connection_.Start(); }
  void Stop();

  // The map may be wrong. Asks a little later, once, however often this is called.
  void AskSoon();

 private:
  Connection::Options OptionsOf(Connection::Options options);
  void OnConnected() override;
  void OnDisconnected(const std::string& why) override;
  void Ask();
  void OnSlots(const redisReply& reply);
  void LearnServers(const SlotMap& map);

  const RedisUrl url_;
  const OnMap on_map_;
  const OnNone on_none_;
  std::vector<RedisAddress> servers_;  // to ask
  size_t first_ = 0;                   // of them
  size_t failures_ = 0;                // one after the other
  Connection connection_;
  UvTimer timer_;
  bool soon_ = false;
  // As the server says that is being asked, and of the map that is known.
  bool is_whole_ = false;
  uint64_t epoch_ = 0;
  uint64_t known_epoch_ = 0;
};

}  // namespace holdfast::redis
