// SPDX-License-Identifier: Apache-2.0
//
// Finds the primary through Redis Sentinel, and notices when it changes. One connection asks a
// sentinel, and moves on to the next if that one does not respond. A second subscribes to
// +switch-master. The first also asks every second, because events can be missed.
// https://redis.io/docs/latest/develop/reference/sentinel-clients/
//
// Everything happens on the loop's thread.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "src/store/redis/net/connection.h"
#include "src/store/redis/net/redis_url.h"
#include "src/store/uv_timer.h"

namespace holdfast::redis {

class Sentinels final : private ReplyHandler {
 public:
  // Called with the server that is the primary after a failover.
  using OnSwitch = std::function<void(const RedisUrl&)>;

  // `url` has sentinels, and `options` are the settings for connecting to one. `clock` outlives it.
  Sentinels(const RedisUrl& url, const Connection::Options& options, uv_loop_t* loop,
            const Clock& clock, OnSwitch on_switch);
  ~Sentinels() override { Stop(); }

  absl::Status Start();
  void Stop();

  // `found` gets the primary once a sentinel has named it, or an error once all have failed.
  void Find(Connection::Found found);

  // The configuration epoch that came with the last address. Each failover raises it, also one that
  // returns to an earlier primary. Unset if the sentinel does not allow SENTINEL MASTER, and from a
  // +switch-master event until the next response.
  std::optional<int64_t> epoch() const { return epoch_; }

  // While the primary stays unusable the sentinels are asked in turn, because one may be stale.
  void OnPrimaryDown();
  void OnPrimaryUp() { rotate_timer_.Stop(); }

 private:
  // A connection that reconnects to the next sentinel each time.
  class Link final : private Connection::Owner {
   public:
    Link(Connection::Options options, uv_loop_t* loop, const Clock& clock,
         std::function<void()> on_up, std::function<void(const std::string&)> on_down);
    Connection& connection() { return connection_; }

   private:
    void OnConnected() override { on_up_(); }
    void OnDisconnected(const std::string& why) override { on_down_(why); }

    const std::function<void()> on_up_;
    const std::function<void(const std::string&)> on_down_;
    Connection connection_;
  };

  Connection::Options OptionsOf(Connection::Options options, size_t first);
  void Ask();
  void OnResponse(const redisReply* reply, std::optional<int64_t> epoch);
  void OnAskingFailed(const std::string& why);
  void OnReply(const redisReply* reply) override;  // of the listening connection
  void Learn(const RedisAddress& address, std::optional<int64_t> epoch);
  void Settle(const absl::StatusOr<RedisUrl>& primary);

  const RedisUrl url_;
  const OnSwitch on_switch_;
  Link asking_;
  Link listening_;
  UvTimer ask_timer_;
  UvTimer rotate_timer_;
  size_t failures_ = 0;  // since the oldest pending Find()
  bool asked_ = false;
  bool stopped_ = false;
  RedisAddress primary_;  // as last reported; port 0: never
  std::optional<int64_t> epoch_;
  std::vector<Connection::Found> waiting_;
};

}  // namespace holdfast::redis
