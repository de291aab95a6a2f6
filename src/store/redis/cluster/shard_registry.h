// SPDX-License-Identifier: Apache-2.0
//
// Lets a cluster's grace periods end early. Each shard runs the failover protocol of a standalone
// primary (Recovery) on its own connection, with marker and registry in one of its slots. That
// marker guards no lock. It only proves, from time to time, that the primary has every lock that
// may still be in use: complete_at(). Slots then drop the grace periods that began before.
//
// Everything happens on the loop's thread.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "src/store/redis/failover/recovery_driver.h"
#include "src/store/redis/node/options.h"

namespace holdfast::redis {

class ShardRegistry final : private Connection::Owner, private Pipeline::Host {
 public:
  class Owner {
   public:
    virtual ~Owner() = default;
    // The slot map may be out of date.
    virtual void OnDoubt() = 0;
    // was_tried() has become true.
    virtual void OnShardTried() = 0;
    // Emits kForgot, and returns how many have been emitted.
    virtual uint64_t OnShardLostData(const std::string& why) = 0;
    // See Recovery::Repeat.
    virtual void Repeat(std::vector<StoreRequest> requests) = 0;
    // complete_at() has advanced.
    virtual void OnShardComplete(ShardRegistry& shard) = 0;
    // Acquires are admitted again after Refusal() returned InGrace.
    virtual void OnShardAdmits(ShardRegistry& shard) = 0;
  };

  // `url` is the cluster's. `last_repeat_id` and `owner` outlive the registry.
  ShardRegistry(const RedisStoreOptions& options, const RedisUrl& url, int anchor,
                uint64_t* last_repeat_id, uv_loop_t* loop, Owner* owner);
  ~ShardRegistry() override { Stop(); }

  absl::Status Start() { return connection_.Start(); }
  void Stop();

  // Called with each slot map. `digest` identifies the shard's set of slots. `previous_map` is when
  // the map before it arrived, if there was one.
  void SetSlots(std::string digest, std::optional<BootTime> previous_map);
  // The shard's primary, once all its requests go there on a live connection; nullopt until then.
  // The registry never learns of a server before the requests do.
  void SetPrimary(std::optional<RedisUrl> primary);
  bool has_primary() const { return primary_.has_value(); }
  // The first attempt to register is over.
  bool was_tried() const { return tried_; }

  // The last moment at which the primary was known to be complete, for the slots of the last map.
  std::optional<BootTime> complete_at() const { return complete_at_; }
  // Advances complete_at() soon, if it is set.
  void CheckSoon();
  // A slot may have lost data unnoticed by the registry. Nothing is proved for a while, for any
  // daemon.
  void Distrust();
  // Ends the shard's grace period for all daemons, on an operator's word.
  void EndGrace();

  // As in Recovery.
  std::optional<Result> Refusal(const StoreRequest& request);
  void NoteChange(const StoreRequest& request, BootTime sent, const Result& result) {
    recovery_.NoteChange(request, sent, result);
  }
  void OnReclaimed(const ReclaimedOp& op);
  void OnRepeated(uint64_t id, const Result& result) {
    driver_.Apply(recovery_.OnRepeated(id, result, clock_.Now()));
  }

 private:
  Connection::Options ConnectionTo(const RedisStoreOptions& options, const RedisUrl& url);
  void Check();
  void OnChecked(const redisReply& reply, const std::string& digest, BootTime sent);
  void OnAdmissionTimer();
  void NoteTried();

  void OnConnected() override;
  void OnDisconnected(const std::string& why) override;

  void Encode(const Command& command, absl::string_view head, absl::string_view script,
              RespWriter* out) override;
  Pipeline::Verdict OnAnswer(std::unique_ptr<Command> command, const redisReply& reply) override;
  void OnLost(std::unique_ptr<Command> /*command*/, bool /*maybe_applied*/) override {}
  void AskWho() override;
  void GiveUp(const std::string& why) override { connection_.Break(why); }

  void Apply(Recovery::Effect& effect);
  void Open(const std::function<void()>& done);
  void WriteEntry();
  void OnReady(const Recovery::Ready& ready);
  void OnError(const redisReply& reply);

  Owner& owner_;
  const Clock& clock_;
  const absl::Duration max_lease_;
  const LogFunction log_;
  const KeyLayout layout_;
  ScriptSet scripts_;
  Connection connection_;
  Handshake handshake_;
  ServerClock server_clock_;
  Pipeline pipeline_;
  Recovery recovery_;
  RecoveryDriver driver_;
  UvTimer check_timer_;
  UvTimer admission_timer_;

  std::optional<RedisUrl> primary_;
  Connection::Found awaiting_primary_;
  std::string checked_digest_;  // of the last Check()
  std::string digest_;
  BootTime mapped_at_;
  // While the registry proves nothing, grants need not wait for it: after slots have moved, and
  // while the anchor itself moves.
  BootTime resharded_until_;
  BootTime anchor_moves_until_;
  std::optional<BootTime> complete_at_;
  std::string why_down_;
  uint64_t loss_ = 0;  // the number of this shard's last kForgot; 0: none
  BootTime distrusted_at_;
  bool tried_ = false;
  bool trusted_;  // the next check carries an operator's word
  bool distrusted_ = false;
};

}  // namespace holdfast::redis
