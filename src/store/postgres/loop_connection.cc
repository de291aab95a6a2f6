// SPDX-License-Identifier: Apache-2.0
#include "src/store/postgres/loop_connection.h"

#include <mutex>
#include <thread>
#include <utility>

namespace holdfast::postgres {
namespace {

template <typename Handle>
void CloseAndFree(Handle* handle) {
  uv_close(reinterpret_cast<uv_handle_t*>(handle),
           [](uv_handle_t* closed) { delete reinterpret_cast<Handle*>(closed); });
}

}  // namespace

struct Connector::Shared {
  std::mutex mutex;
  uv_async_t* wake = new uv_async_t;  // null once the attempt is abandoned
  absl::StatusOr<Session> result;
};

Connector::Connector(uv_loop_t* loop, Open open, OnSession on_session)
    : shared_(std::make_shared<Shared>()), on_session_(std::move(on_session)) {
  shared_->wake->data = this;
  uv_async_init(loop, shared_->wake, [](uv_async_t* wake) {
    auto& self = *static_cast<Connector*>(wake->data);
    std::unique_lock<std::mutex> lock(self.shared_->mutex);
    absl::StatusOr<Session> result = std::move(self.shared_->result);
    lock.unlock();
    std::exchange(self.on_session_, nullptr)(std::move(result));
  });
  std::thread([shared = shared_, open = std::move(open)] {
    absl::StatusOr<Session> result = open();
    const std::lock_guard<std::mutex> lock(shared->mutex);
    shared->result = std::move(result);
    if (shared->wake != nullptr) uv_async_send(shared->wake);
  }).detach();
}

Connector::~Connector() {
  const std::lock_guard<std::mutex> lock(shared_->mutex);
  CloseAndFree(std::exchange(shared_->wake, nullptr));
}

LoopConnection::LoopConnection(uv_loop_t* loop, std::unique_ptr<Connection> connection,
                               OnResult on_result, std::function<void()> on_notification)
    : connection_(std::move(connection)),
      on_result_(std::move(on_result)),
      on_notification_(std::move(on_notification)),
      poll_(new uv_poll_t),
      failure_(loop, [this] { Receive(); }) {
  uv_poll_init_socket(loop, poll_, connection_->socket());
  poll_->data = this;
  Watch();
}

LoopConnection::~LoopConnection() { CloseAndFree(poll_); }

void LoopConnection::Send(const std::vector<Statement>& statements) {
  connection_->SendAll(statements);
  // libpq closes a socket on which it finds an error, and then no event comes.
  if (connection_->socket() < 0) {
    uv_poll_stop(poll_);
    return failure_.Start(absl::ZeroDuration());
  }
  Watch();
}

void LoopConnection::Watch() {
  const int events = connection_->has_output() ? UV_READABLE | UV_WRITABLE : UV_READABLE;
  if (std::exchange(events_, events) == events) return;
  uv_poll_start(poll_, events, [](uv_poll_t* poll, int status, int /*events*/) {
    auto& self = *static_cast<LoopConnection*>(poll->data);
    if (status < 0) self.events_ = 0;  // libuv has stopped the handle
    self.Receive();
  });
}

void LoopConnection::Receive() {
  std::optional<absl::StatusOr<Rows>> result = connection_->Receive();
  if (connection_->socket() >= 0) Watch();
  if (result.has_value()) {
    failure_.Stop();
    const OnResult on_result = on_result_;
    on_result(*std::move(result));
  } else if (connection_->TakeNotification()) {
    on_notification_();
  }
}

}  // namespace holdfast::postgres
