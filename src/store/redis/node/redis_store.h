// SPDX-License-Identifier: Apache-2.0
//
// The Store for one Redis primary, addressed directly or found through Sentinel. Node (node.h)
// carries the requests, and Recovery (failover/recovery.h) keeps locks exclusive if the server
// loses data. This class connects the two: it reports the server's responses to Recovery, and
// carries out the effects that Recovery returns.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "src/store/redis/failover/recovery_driver.h"
#include "src/store/redis/node/node.h"
#include "src/store/redis/requests/redis_directory.h"
#include "src/store/redis/sentinel/sentinels.h"
#include "src/store/store.h"

namespace holdfast::redis {

class RedisStore final : public Store, private Node::Host {
 public:
  RedisStore(const RedisStoreOptions& options, const RedisUrl& url, uv_loop_t* loop);
  ~RedisStore() override { Stop(); }

  absl::Status Start(StoreListener* listener) override;
  void Submit(StoreRequest request) override { node_.Submit(std::move(request)); }
  void Flush() override { node_.Flush(); }
  void EndGrace() override { driver_.EndGrace(); }
  Directory* directory() override { return &directory_; }
  std::string Describe() const override { return node_.Describe(); }
  void Stop() override;

 private:
  std::unique_ptr<Sentinels> MakeSentinels(const RedisStoreOptions& options, const RedisUrl& url,
                                           uv_loop_t* loop);
  Connection::Options PrimaryOptions(const RedisStoreOptions& options, const RedisUrl& url);
  void Apply(Recovery::Effect& effect);
  void OnReady(const Recovery::Ready& ready);

  // Node::Host
  void Open(const std::function<void()>& done) override;
  void OnDown() override;
  std::optional<Result> Refusal(const StoreRequest& request) override {
    return Recovery::MayRefuse(request) ? recovery_.Refusal(request, clock_.Now()) : std::nullopt;
  }
  void Send(std::unique_ptr<Command> command) override { node_.Transmit(std::move(command)); }
  void Encode(const Command& command, absl::string_view head, absl::string_view script,
              RespWriter* out) override;
  Pipeline::Verdict OnReply(std::unique_ptr<Command> command, const redisReply& reply) override;
  void NoteGrace(absl::Duration remaining, const std::string& why) override {
    driver_.Apply(recovery_.OnGrace(remaining, why, clock_.Now()));
  }
  void NoteChange(const StoreRequest& request, BootTime sent, const Result& result) override {
    recovery_.NoteChange(request, sent, result);
  }
  void OnReclaimed(const ReclaimedOp& op) override {
    driver_.Apply(recovery_.OnReclaimed(op.forgets == losses_, op.unclaimed_for, clock_.Now()));
  }
  bool OnRepeated(uint64_t id, const Result& result) override;

  const Clock& clock_;
  const std::unique_ptr<Sentinels> sentinels_;  // null: the URL names the server itself
  uint64_t last_repeat_id_ = kFirstRepeatId;
  uint64_t losses_ = 0;  // how many kForgot were emitted
  Node node_;
  Recovery recovery_;
  RecoveryDriver driver_;
  RedisDirectory directory_;
};

}  // namespace holdfast::redis
