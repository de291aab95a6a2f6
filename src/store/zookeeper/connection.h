// SPDX-License-Identifier: Apache-2.0
//
// Keeps a ZooKeeper session (session.h) open with one of the ensemble's servers. It resolves their
// names and tries them in order. After a failure it moves to the next one, with backoff and jitter
// (src/store/reconnector.h).
//
// Threading: the loop's thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "src/store/reconnector.h"
#include "src/store/resolver.h"
#include "src/store/uv_timer.h"
#include "src/store/zookeeper/session.h"
#include "src/store/zookeeper/zookeeper_url.h"

namespace holdfast::zookeeper {

class Connection final : private Session::Owner, private Reconnector::Link {
 public:
  struct Options {
    ZooKeeperUrl url;
    absl::Duration response_timeout;
    const Clock* clock = nullptr;  // outlives the connection
    std::function<uint64_t()> random;
  };
  class Owner {
   public:
    virtual ~Owner() = default;
    // session() can be used; it counts as an attempt until Healthy().
    virtual void OnConnected() = 0;
    // An attempt or a session has ended, and all its requests have had their responses.
    virtual void OnDisconnected(const std::string& why) = 0;
    virtual void OnNodeChanged(const std::string& path) = 0;
  };

  Connection(Options options, uv_loop_t* loop, Owner* owner);
  ~Connection() override { Stop(); }

  void Start() { reconnector_.Start(options_.random() % options_.url.servers.size()); }
  // Without Start(), this makes a single attempt.
  void Connect(size_t turn) override;
  // The owner is not called afterwards.
  void Stop();

  // Null between two sessions.
  Session* session() const { return session_.get(); }
  const std::string& server() const { return server_; }  // of the last attempt
  // Reports that the session works, which resets the backoff.
  void Healthy() { reconnector_.Healthy(); }
  // Whether every server has been tried since Healthy().
  bool tried_all() const { return reconnector_.tried_all(); }

 private:
  void OnSessionBegun() override;
  void OnSessionEnded(const std::string& why) override;
  void OnNodeChanged(const std::string& path) override { owner_->OnNodeChanged(path); }

  std::optional<BootTime> WaitingSince() override;
  void GiveUp(absl::Duration waited) override;
  std::shared_ptr<void> Probe(size_t turn, std::function<void()> answered) override;

  void Open(const std::string& address);
  void Ping();

  const Options options_;
  uv_loop_t* const loop_;
  Owner* const owner_;
  Reconnector reconnector_;
  Resolver resolver_;
  UvTimer ping_timer_;
  std::shared_ptr<Session> session_;
  std::optional<BootTime> waiting_since_;
  uint64_t responses_seen_ = 0;  // at waiting_since_
  std::string server_;
};

}  // namespace holdfast::zookeeper
