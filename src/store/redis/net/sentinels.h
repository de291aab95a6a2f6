// SPDX-License-Identifier: Apache-2.0
//
// Redis Sentinel: asks where the primary is, and hears when that changes. One sentinel is asked, by
// turns another where it does not answer; a second connection listens for +switch-master, and each
// second it is asked again, for what was said while nobody listened.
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

  // `url` has sentinels. The rest of `options` is how to connect to one of them; `clock` outlives
  // it.
  Sentinels(const RedisUrl& url, const Connection::Options& options, uv_loop_t* loop,
            const Clock& clock, OnSwitch on_switch);
  ~Sentinels() override { Stop(); }

  absl::Status Start();
  void Stop();

  // Where the primary is. The answer comes when a sentinel has one, or none of them did.
  void Find(Connection::Found found);

  // The configuration epoch that came with the last address. Each failover raises it, also one that
  // returns to an earlier primary. Unset if the sentinel does not allow SENTINEL MASTER.
  std::optional<int64_t> epoch() const { return epoch_; }

  // While the primary stays unusable the sentinels are asked in turn, because one may be stale.
  void OnPrimaryDown();
  void OnPrimaryUp() { rotate_timer_.Stop(); }

 private:
  // One connection that comes back, each time to the next sentinel.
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
  void OnAnswer(const redisReply* reply, std::optional<int64_t> epoch);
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
  size_t failures_ = 0;  // since somebody waits for an answer
  bool asked_ = false;
  bool stopped_ = false;
  RedisAddress primary_;  // as last heard; without a port: never
  std::optional<int64_t> epoch_;
  std::vector<Connection::Found> waiting_;
};

}  // namespace holdfast::redis
