// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/net/async_socket.h"

#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/base/status.h"

namespace holdfast::redis {
namespace {

absl::Status Unreachable(absl::string_view message) {
  return Fail(Reason::kStoreUnreachable, "", message);
}

}  // namespace

AsyncSocket::~AsyncSocket() {
  listener_ = nullptr;
  if (context_ != nullptr) redisAsyncFree(context_);
}

absl::Status AsyncSocket::ConnectTcp(const std::string& address, int port) {
  redisOptions options = {};
  REDIS_OPTIONS_SET_TCP(&options, address.c_str(), port);
  return Attach(redisAsyncConnectWithOptions(&options));
}

absl::Status AsyncSocket::ConnectUnix(const std::string& path) {
  redisOptions options = {};
  REDIS_OPTIONS_SET_UNIX(&options, path.c_str());
  return Attach(redisAsyncConnectWithOptions(&options));
}

absl::Status AsyncSocket::Attach(redisAsyncContext* context) {
  if (context == nullptr) return Unreachable("out of memory");
  if (context->err != 0) {
    absl::Status status = Unreachable(context->errstr);
    redisAsyncFree(context);
    return status;
  }
  auto* poll = new Poll{{}, this};
  if (int error = uv_poll_init_socket(loop_, &poll->handle, context->c.fd); error != 0) {
    delete poll;
    redisAsyncFree(context);
    return Unreachable(uv_strerror(error));
  }
  poll->handle.data = poll;
  poll_ = poll;
  context_ = context;
  context->data = this;
  context->dataCleanup = OnFreed;
  context->ev.data = poll;
  context->ev.addWrite = AddWrite;
  context->ev.delWrite = DelWrite;
  context->ev.cleanup = Cleanup;
  why_.clear();
  dirty_ = false;
  armed_ = 0;
  if (context->c.connection_type == REDIS_CONN_TCP) redisEnableKeepAlive(&context->c);
  redisAsyncSetConnectCallbackNC(context,
                                 [](redisAsyncContext* c, int status) { OnConnect(c, status); });
  Arm(UV_READABLE | UV_WRITABLE);
  return absl::OkStatus();
}

void AsyncSocket::Arm(int events) {
  if (armed_ == events) return;
  armed_ = events;
  uv_poll_start(&poll_->handle, events, OnPoll);
}

void AsyncSocket::OnPoll(uv_poll_t* handle, int status, int events) {
  auto* poll = static_cast<Poll*>(handle->data);
  if (status != 0) events = UV_READABLE | UV_WRITABLE;  // hiredis finds the error itself
  if ((events & UV_READABLE) != 0 && poll->socket != nullptr) {
    AsyncSocket* socket = poll->socket;
    socket->in_io_ = true;
    redisAsyncHandleRead(socket->context_);
    if (poll->socket == nullptr) return;
    socket->in_io_ = false;
  }
  if (poll->socket != nullptr && ((events & UV_WRITABLE) != 0 || poll->socket->dirty_)) {
    AsyncSocket* socket = poll->socket;
    socket->dirty_ = false;
    socket->in_io_ = true;
    redisAsyncHandleWrite(socket->context_);
    if (poll->socket != nullptr) socket->in_io_ = false;
  }
}

void AsyncSocket::Flush() {
  if (context_ == nullptr || !dirty_ || in_callback()) return;
  dirty_ = false;
  // redisAsyncHandleWrite() would report a failure at once, in the middle of the caller's work.
  int done = 0;
  if ((context_->c.flags & REDIS_CONNECTED) != 0) redisBufferWrite(&context_->c, &done);
  if (done == 0) Arm(UV_READABLE | UV_WRITABLE);
}

bool AsyncSocket::Append(absl::string_view wire, redisCallbackFn* fn, void* data) {
  return context_ != nullptr &&
         redisAsyncFormattedCommand(context_, fn, data, wire.data(), wire.size()) == REDIS_OK;
}

bool AsyncSocket::AppendToStream(absl::string_view wire) {
  constexpr int kClosing = REDIS_DISCONNECTING | REDIS_FREEING;
  if (context_ == nullptr || (context_->c.flags & kClosing) != 0) return false;
  if (redisAppendFormattedCommand(&context_->c, wire.data(), wire.size()) != REDIS_OK) return false;
  AddWrite(poll_);
  return true;
}

void AsyncSocket::Close(std::string why) {
  if (context_ == nullptr) return;
  if (why_.empty()) why_ = std::move(why);
  redisAsyncFree(context_);
}

void AsyncSocket::OnConnect(redisAsyncContext* context, int status) {
  auto* self = static_cast<AsyncSocket*>(context->data);
  if (status != REDIS_OK) return;  // OnFreed follows, with the reason in the context
  if (self->tls_ != nullptr) {
    absl::Status tls = self->tls_->Begin(&context->c);
    if (!tls.ok()) return self->Close(std::string(tls.message()));
  }
  if (self->listener_ != nullptr) self->listener_->OnSocketConnected();
}

void AsyncSocket::OnFreed(void* data) {
  auto* self = static_cast<AsyncSocket*>(data);
  std::string why = std::move(self->why_);
  const bool by_us = !why.empty();
  // For a TLS failure hiredis reports errno, which is 0.
  if (why.empty() && self->tls_ != nullptr) why = TakeTlsError();
  if (why.empty() && self->context_->errstr != nullptr) why = self->context_->errstr;
  if (why.empty() || why == std::strerror(0)) why = "the connection was closed";
  self->context_ = nullptr;
  self->in_io_ = false;
  self->armed_ = 0;
  if (self->listener_ != nullptr) self->listener_->OnSocketClosed(std::move(why), by_us);
}

// hiredis asks for a write whenever there is output. Only what its own read or write has left over
// needs polling. Commands wait for Flush().
void AsyncSocket::AddWrite(void* data) {
  AsyncSocket* self = static_cast<Poll*>(data)->socket;
  if (self == nullptr) return;
  if (self->in_io_ && !self->in_callback()) {
    self->Arm(UV_READABLE | UV_WRITABLE);
  } else {
    self->dirty_ = true;
  }
}

void AsyncSocket::DelWrite(void* data) {
  AsyncSocket* self = static_cast<Poll*>(data)->socket;
  if (self != nullptr) self->Arm(UV_READABLE);
}

void AsyncSocket::Cleanup(void* data) {
  auto* poll = static_cast<Poll*>(data);
  poll->socket->poll_ = nullptr;
  poll->socket = nullptr;
  uv_close(reinterpret_cast<uv_handle_t*>(&poll->handle),
           [](uv_handle_t* handle) { delete static_cast<Poll*>(handle->data); });
}

}  // namespace holdfast::redis
