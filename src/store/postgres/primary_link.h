// SPDX-License-Identifier: Apache-2.0
//
// Keeps one connection to PostgreSQL's primary, and replaces it when it fails or stalls
// (reconnector.h). Each new connection first enters this daemon in the registry, the table of
// daemons that may hold locks, and checks whether the server has lost data (registration.h).
//
// Threading: all on the thread of the loop.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "src/store/postgres/loop_connection.h"
#include "src/store/postgres/options.h"
#include "src/store/reconnector.h"

namespace holdfast::postgres {

class PrimaryLink final : private Reconnector::Link {
 public:
  class Listener {
   public:
    virtual ~Listener() = default;
    // `data_lost`: the server may lack a lock that is still valid. `must_wait`: other daemons have
    // yet to see that this one has joined.
    virtual void OnConnected(bool data_lost, bool must_wait) = 0;
    // Also after each failed attempt.
    virtual void OnDisconnected(const std::string& why) = 0;
    // The results of Send(), in the order of its statements. An error may also come while no
    // statement is running.
    virtual void OnResults(const std::vector<absl::StatusOr<Rows>>& results,
                           absl::Duration took) = 0;
    // The server has sent a NOTIFY.
    virtual void OnNotification() = 0;
  };

  // The arguments outlive it.
  PrimaryLink(const PostgresUrl* url, const PostgresServiceOptions* options, uv_loop_t* loop,
              Listener* listener);

  void Start() { reconnector_.Start(); }
  // Leaves the registry, so that no grace period waits for this daemon after the next promotion.
  void Stop();

  // Only while connected, and while no statement is running.
  void Send(const std::vector<Statement>& statements);
  // During OnResults: whether a notification came with them.
  bool TakeNotification() { return connection_->connection().TakeNotification(); }
  // Call it when a batch has succeeded. That resets the backoff, and records that this daemon may
  // have granted or renewed a lock.
  void Healthy();
  // Drops the connection and schedules the next attempt.
  void Disconnect(absl::string_view why);

  Registration& registration() { return registration_; }
  const Registration& registration() const { return registration_; }
  // The server's name, for log and error messages.
  const std::string& server() const { return server_; }

 private:
  void Connect(size_t turn) override;
  std::optional<BootTime> WaitingSince() override;
  void GiveUp(absl::Duration waited) override;
  std::shared_ptr<void> Probe(size_t turn, std::function<void()> answered) override;

  void OnSession(absl::StatusOr<Session> session);
  void OnResult(absl::StatusOr<Rows> last);
  void End(const std::string& why);

  const PostgresUrl& url_;
  const PostgresServiceOptions& options_;
  uv_loop_t* const loop_;
  Listener& listener_;
  const MachineClock machine_clock_;  // the one that an attempt's thread reads
  Reconnector reconnector_;
  Registration registration_;
  std::unique_ptr<Connector> connector_;
  std::shared_ptr<Attempt> attempt_;  // of the connector
  std::unique_ptr<LoopConnection> connection_;
  // A connection that has timed out. It stays open until it is replaced: at max_connections,
  // another client would get its slot.
  std::unique_ptr<Connection> stalled_;
  size_t probed_host_ = 0;  // the `turn` of the last probe that got a response
  std::string server_;
  std::optional<BootTime> sent_;  // when the running statements were sent, by machine_clock_
  BootTime last_healthy_;
  bool reported_upgrade_ = false;
};

}  // namespace holdfast::postgres
