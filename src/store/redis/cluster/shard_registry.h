// SPDX-License-Identifier: Apache-2.0
//
// Does the I/O of a Shard (shard.h), which decides when a cluster's grace periods may end early. On
// a connection of its own to the shard's primary, it keeps this daemon's entry in the shard's
// registry, the list of daemons that must reclaim after a failover. It also runs check_shard.lua,
// which finds out whether the primary has every lock that may be in use.
//
// Everything happens on the loop's thread.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "src/store/redis/cluster/shard.h"
#include "src/store/redis/failover/recovery_driver.h"
#include "src/store/redis/node/options.h"

namespace holdfast::redis {

class ClusterStore;

class ShardRegistry final : public Shard, private Connection::Owner, private Pipeline::Host {
 public:
  // `url` is the cluster's. `last_repeat_id` and `cluster` outlive the registry.
  ShardRegistry(const RedisStoreOptions& options, const RedisUrl& url, int anchor, bool no_grace,
                uint64_t* last_repeat_id, uv_loop_t* loop, ClusterStore* cluster);
  ~ShardRegistry() override { Stop(); }
  static ShardRegistry& Of(Shard& shard) { return static_cast<ShardRegistry&>(shard); }

  absl::Status Start() { return connection_.Start(); }
  void Stop();

  // The effects of ClusterRecovery.
  void ConnectTo(std::optional<RedisUrl> server);
  void Send(const Check& check);
  void CheckSoon();
  void EndGrace();

  // As in Recovery.
  std::optional<Result> Refusal(const StoreRequest& request);
  void OnReclaimed(const ReclaimedOp& op);
  void OnRepeated(uint64_t id, const Result& result) {
    driver_.Apply(recovery.OnRepeated(id, result, clock_.Now()));
  }

 private:
  Connection::Options OptionsOf(const RedisStoreOptions& options, const RedisUrl& url);
  void Apply(Recovery::Effect& effect);
  void OpenMarker(const std::function<void()>& done);
  void CheckNow();
  // No seat expires on a primary that may have been replaced.
  void CopyNodeFacts();
  void ListenAsKeeper();
  void OnCheckReply(const Check& check, BootTime sent, const redisReply& reply);
  void OnError(const redisReply& reply);
  // After a refused request, polls until the shard admits acquires again, so that the waiters are
  // woken.
  void OnAdmissionTimer();
  bool MayYetRestore(const StoreRequest& request) const;
  void NoteTried();

  void OnConnected() override;
  void OnDisconnected(const std::string& why) override;

  void Encode(const Command& /*command*/, absl::string_view head, absl::string_view script,
              RespWriter* out) override {
    driver_.EncodeEntry(head, script, out);
  }
  Pipeline::Verdict OnResponse(std::unique_ptr<Command> command, const redisReply& reply) override;
  void OnLost(std::unique_ptr<Command> /*command*/, bool /*maybe_applied*/) override {}
  void Reidentify() override;
  void GiveUp(const std::string& why) override { connection_.Break(why); }

  ClusterStore& cluster_;
  const Clock& clock_;
  const LogFunction log_;
  const KeyLayout layout_;
  ScriptSet scripts_;
  Connection connection_;
  Handshake handshake_;
  ServerClock server_clock_;
  Pipeline pipeline_;
  RecoveryDriver driver_;
  UvTimer check_timer_;
  UvTimer admission_timer_;
  std::optional<RedisUrl> server_;
  Connection::Found awaiting_server_;  // the attempt to connect that waits for ConnectTo()
  std::string why_down_;
};

}  // namespace holdfast::redis
