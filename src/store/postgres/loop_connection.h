// SPDX-License-Identifier: Apache-2.0
//
// Lets the event loop use PostgreSQL without blocking: Connector opens a session, which is a
// connection on which this daemon has registered (registration.h), and LoopConnection runs
// statements on it. Everything is called, and calls back, on the loop's thread. A callback may
// destroy the object that makes it.
#pragma once

#include <uv.h>

#include <functional>
#include <memory>

#include "src/store/postgres/registration.h"
#include "src/store/uv_timer.h"

namespace holdfast::postgres {

// Opens one session on a thread of its own, because libpq blocks while it resolves names and reads
// files, and applies connect_timeout only when it may block. Destroying it abandons the attempt.
class Connector {
 public:
  using Open = std::function<absl::StatusOr<Session>()>;
  using OnSession = std::function<void(absl::StatusOr<Session>)>;

  // `open` must own all that it uses.
  Connector(uv_loop_t* loop, Open open, OnSession on_session);
  ~Connector();
  Connector(const Connector&) = delete;
  Connector& operator=(const Connector&) = delete;

 private:
  struct Shared;
  std::shared_ptr<Shared> shared_;
  OnSession on_session_;
};

// Drives a connection without blocking.
class LoopConnection {
 public:
  // The last statement's result. An error may also come while none is running.
  using OnResult = std::function<void(absl::StatusOr<Rows>)>;

  LoopConnection(uv_loop_t* loop, std::unique_ptr<Connection> connection, OnResult on_result,
                 std::function<void()> on_notification);
  ~LoopConnection();
  LoopConnection(const LoopConnection&) = delete;
  LoopConnection& operator=(const LoopConnection&) = delete;

  // Only while no statement is running.
  void Send(const std::vector<Statement>& statements);
  // A notification that comes with a result is left here for `on_result` to take.
  Connection& connection() { return *connection_; }
  // Only the destructor may follow.
  std::unique_ptr<Connection> Release() { return std::move(connection_); }

 private:
  void Watch();
  void Receive();

  std::unique_ptr<Connection> connection_;
  const OnResult on_result_;
  const std::function<void()> on_notification_;
  uv_poll_t* const poll_;  // freed by its close callback
  int events_ = 0;
  UvTimer failure_;  // reports an error of Send
};

}  // namespace holdfast::postgres
