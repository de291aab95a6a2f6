// SPDX-License-Identifier: Apache-2.0
//
// Carries store requests to one Redis primary, and their results back. It owns and connects the
// parts that every topology needs: the connection, batching, scripts, subscriptions and watches.
//
// Protection against lost data differs between topologies, so it is left to a Host: RedisStore for
// a standalone primary, ClusterNode in a cluster. The host decides grace periods, and supplies the
// marker, the stored value by which each script detects a loss (failover/recovery.h).
//
// Everything happens on the loop's thread.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "src/store/redis/failover/handshake.h"
#include "src/store/redis/node/options.h"
#include "src/store/redis/requests/call_encoder.h"
#include "src/store/redis/requests/queue_heartbeat.h"
#include "src/store/redis/watch/event_publisher.h"
#include "src/store/redis/watch/subscriber.h"

namespace holdfast::redis {

// The connection settings and the log of a store, for the server at `url`.
Connection::Options ConnectionOptions(const RedisStoreOptions& options, const RedisUrl& url);
LogFunction LogOf(const RedisStoreOptions& options, const RedisUrl& url);

class Node final : private Connection::Owner, private Pipeline::Host {
 public:
  class Host {
   public:
    virtual ~Host() = default;
    // A handshake has found a primary. The host checks it for lost data, and then calls SetUp() or
    // breaks the connection, now or later. It calls `done` once the server has responded.
    virtual void Open(const std::function<void()>& done) = 0;
    // The connection has ended. Calls that the host still keeps go to Node::OnLost().
    virtual void OnDown() = 0;

    // The result of a request that must not be sent now, or nullopt.
    virtual std::optional<Result> Refusal(const StoreRequest& request) = 0;
    // The three stages of a script call, at which the host can step in. It completes them with
    // Node::Transmit(), Node::EncodeWith() and Node::Read().
    virtual void Send(std::unique_ptr<Command> command) = 0;
    virtual void Encode(const Command& command, absl::string_view head, absl::string_view script,
                        RespWriter* out) = 0;
    virtual Pipeline::Verdict OnReply(std::unique_ptr<Command> command,
                                      const redisReply& reply) = 0;

    // A script reports what remains of a grace period.
    virtual void NoteGrace(absl::Duration remaining, const std::string& why) = 0;
    // The result of an acquire, release, PassOnOp or renewal that was sent at `sent`. It may be a
    // failure.
    virtual void NoteChange(const StoreRequest& request, BootTime sent, const Result& result) = 0;
    virtual void OnReclaimed(const ReclaimedOp& /*op*/) {}
    // The result of a write that the store itself has repeated after a data loss (kFirstRepeatId).
    // Returns false to pass the result to the listener.
    virtual bool OnRepeated(uint64_t /*id*/, const Result& /*result*/) { return false; }
    // Sees each watch event before the listener does.
    virtual void OnWatchEvent(const HeardNews& /*heard*/) {}
    // Whether the key belongs to this server.
    virtual bool Serves(const KeyName& /*name*/) { return true; }
  };

  // `host` outlives it, and calls Stop() before its own destruction.
  Node(const RedisStoreOptions& options, const Connection::Options& server, uv_loop_t* loop,
       Host* host);

  // As in Store.
  absl::Status Start(StoreListener* listener);
  void Submit(StoreRequest request) { queue_.push_back(std::move(request)); }
  void Flush();
  void Stop();
  const std::string& Describe() const { return description_; }

  // ---- For the host
  // Requests may be sent from now on. Emits kUp unless the node was up.
  void SetUp();
  bool up() const { return up_; }
  // Sends requests at once, ahead of those that wait in the batcher's backlog.
  void SendNow(std::vector<StoreRequest> requests);
  // Writes what was sent, after the other timers that are due now. Heartbeats thus share a write.
  void WriteSoon() { write_timer_.Start(absl::ZeroDuration()); }
  void Transmit(std::unique_ptr<Command> command) { pipeline_.Send(std::move(command)); }
  void EncodeWith(const std::string& marker, const KeyLayout& layout, const Command& command,
                  absl::string_view head, absl::string_view script, RespWriter* out);
  Pipeline::Verdict Read(std::unique_ptr<Command> command, const redisReply& reply);
  void OnLost(std::unique_ptr<Command> command, bool maybe_applied) override;
  // Shortens a grant or a renewal so that it ends before the full grace period of any successor,
  // which begins after ServerClock::confirmed(). The server keeps the whole lease.
  void LimitPromise(BootTime sent, Result* result) const;
  // Refuses the grants and renewals that still wait for confirmation (failover/acknowledgements.h).
  void RefuseUnconfirmed(const std::string& why);

  const LogFunction& log() const { return log_; }
  const KeyLayout& layout() const { return layout_; }
  const ScriptSet& scripts() const { return scripts_; }
  Connection& connection() { return connection_; }
  Handshake& handshake() { return handshake_; }
  ServerClock& server_clock() { return server_clock_; }
  Responder& responder() { return responder_; }
  Batcher& batcher() { return batcher_; }
  QueueHeartbeat& heartbeat() { return heartbeat_; }
  CallEncoder& encoder() { return encoder_; }
  Subscriber& subscriber() { return subscriber_; }
  WatchFeed& feed() { return feed_; }

 private:
  void Dispatch(StoreRequest&& request);
  void DispatchAcquire(StoreRequest&& request);
  void DrainBacklog();
  void TryWait();
  void Write();

  void OnConnected() override;
  void OnDisconnected(const std::string& why) override;

  void Encode(const Command& command, absl::string_view head, absl::string_view script,
              RespWriter* out) override {
    host_.Encode(command, head, script, out);
  }
  Pipeline::Verdict OnResponse(std::unique_ptr<Command> command, const redisReply& reply) override;
  void Reidentify() override;
  void GiveUp(const std::string& why) override { connection_.Break(why); }

  // Responses become results in node_replies.cc.
  void OnError(const Command& command, const redisReply& reply);
  Pipeline::Verdict OnApplied(std::unique_ptr<Command> command, const redisReply& reply);
  Pipeline::Verdict OnRenewed(std::unique_ptr<Command> command, const redisReply& reply);
  Pipeline::Verdict OnForced(std::unique_ptr<Command> command, const redisReply& reply);
  // Whether a script found a marker other than the expected one. If so, the grace period that it
  // began is reported.
  bool MetNewIncarnation(const Outcome& outcome);
  Pipeline::Verdict RetryAfterNewIncarnation(std::unique_ptr<Command> command,
                                             absl::Duration grace);
  bool OnInternalResult(uint64_t id, const Result& result);

  Host& host_;
  const absl::Duration max_lease_;
  const bool needs_wait_;  // --replication=acked:N
  const std::string description_;
  const LogFunction log_;
  const KeyLayout layout_;
  ScriptSet scripts_;
  Connection connection_;
  Handshake handshake_;
  ServerClock server_clock_;
  Pipeline pipeline_;
  Responder responder_;
  Batcher batcher_;
  QueueHeartbeat heartbeat_;
  CallEncoder encoder_;
  Inspector inspector_;
  EventPublisher publisher_;
  WatchFeed feed_;
  Subscriber subscriber_;
  UvTimer write_timer_;

  bool up_ = false;
  std::string why_down_;
  std::vector<StoreRequest> queue_;
  std::vector<StoreRequest> flushing_;  // kept for its capacity
};

}  // namespace holdfast::redis
