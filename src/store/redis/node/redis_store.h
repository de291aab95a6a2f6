// SPDX-License-Identifier: Apache-2.0
//
// The store for one Redis primary, addressed directly or found through Sentinel: a Node with one
// marker for all keys, and failover recovery.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "src/store/redis/failover/recovery.h"
#include "src/store/redis/net/sentinels.h"
#include "src/store/redis/node/node.h"
#include "src/store/redis/requests/redis_directory.h"
#include "src/store/store.h"

namespace holdfast::redis {

class RedisStore final : public Store, private Node::Host, private Recovery::Host {
 public:
  RedisStore(const RedisStoreOptions& options, const RedisUrl& url, uv_loop_t* loop);
  ~RedisStore() override { Stop(); }

  absl::Status Start(StoreListener* listener) override;
  void Submit(StoreRequest request) override { node_.Submit(std::move(request)); }
  void Flush() override { node_.Flush(); }
  void EndGrace() override { recovery_.EndGrace(); }
  Directory* directory() override { return &directory_; }
  std::string Describe() const override { return node_.Describe(); }
  void Stop() override;

 private:
  std::unique_ptr<Sentinels> MakeSentinels(const RedisStoreOptions& options, const RedisUrl& url,
                                           uv_loop_t* loop);
  Connection::Options PrimaryOptions(const RedisStoreOptions& options, const RedisUrl& url);

  // Node::Host
  void Open(const std::function<void()>& done) override;
  void OnDown(bool was_up) override;
  std::optional<Result> Refusal(const StoreRequest& request) override {
    return recovery_.Refusal(request);
  }
  void Send(std::unique_ptr<Command> command) override { node_.Transmit(std::move(command)); }
  void Encode(const Command& command, absl::string_view head, absl::string_view script,
              RespWriter* out) override;
  Pipeline::Verdict OnReply(std::unique_ptr<Command> command, const redisReply& reply) override;
  void NoteGrace(absl::Duration remaining, const std::string& why) override {
    recovery_.NoteGrace(remaining, why);
  }
  void NoteChange(const StoreRequest& request, BootTime sent, const Result& result) override {
    recovery_.NoteChange(request, sent, result);
  }
  void OnReclaimed(const ReclaimedOp& op) override {
    recovery_.OnReclaimed(op.forgets == losses_, op.unclaimed_for);
  }
  bool OnRepeated(uint64_t id, const Result& result) override;

  // Recovery::Host
  void WriteEntry() override;
  void OnOpened(const Opening::Outcome& opened, bool changed) override;
  void OnDataLost(const std::string& why) override;
  void Repeat(std::vector<StoreRequest> requests) override { node_.SendNow(std::move(requests)); }
  void OnGraceChanged(absl::Duration remaining, const std::string& why) override;
  void OnReplication(const std::string& repl_id) override {
    node_.responder().acknowledgements().ExpectSame(repl_id);
  }

  const Clock& clock_;
  const std::unique_ptr<Sentinels> sentinels_;  // null: the URL names the server itself
  uint64_t last_repeat_id_ = kFirstRepeatId;
  uint64_t losses_ = 0;  // how many kForgot were emitted
  Node node_;
  Recovery recovery_;
  RedisDirectory directory_;
};

}  // namespace holdfast::redis
