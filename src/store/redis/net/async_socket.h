// SPDX-License-Identifier: Apache-2.0
//
// One hiredis connection on a libuv loop. hiredis's own libuv adapter changes the poll handle for
// every command, which costs more than the command. Here reading is always polled, a command only
// marks the socket as dirty, and Flush() writes once. Writing is polled only after an incomplete
// write.
#pragma once

#include <hiredis/async.h>
#include <uv.h>

#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "src/store/redis/net/tls.h"

namespace holdfast::redis {

class AsyncSocket {
 public:
  class Listener {
   public:
    virtual ~Listener() = default;
    // The socket is connected. A TLS handshake continues by itself.
    virtual void OnSocketConnected() = 0;
    // The socket is closed, and every reply callback has been called. This may come from within
    // Close(). `by_us`: `why` is its argument, not a message of the system, OpenSSL or hiredis.
    virtual void OnSocketClosed(std::string why, bool by_us) = 0;
  };

  // `tls` may be null. Everything outlives the socket.
  AsyncSocket(uv_loop_t* loop, const TlsContext* tls, Listener* listener)
      : loop_(loop), tls_(tls), listener_(listener) {}
  // Closes at once. The listener is not called, and reply callbacks get a null reply.
  ~AsyncSocket();
  AsyncSocket(const AsyncSocket&) = delete;
  AsyncSocket& operator=(const AsyncSocket&) = delete;

  // These begin to connect, and need a closed socket. They may fail at once.
  absl::Status ConnectTcp(const std::string& address, int port);
  absl::Status ConnectUnix(const std::string& path);

  // Appends a command in RESP to the output. Returns false if the socket is closing; `fn` is then
  // not called.
  bool Append(absl::string_view wire, redisCallbackFn* fn, void* data);

  // The same without a callback: the reply goes to the last one, which has called KeepCallback().
  // This is for sharded publish/subscribe, which hiredis does not support.
  bool AppendToStream(absl::string_view wire);
  // A callback calls this to get the next reply too.
  static void KeepCallback(redisAsyncContext* context) { context->c.flags |= REDIS_MONITORING; }

  // Writes what was appended, and calls no callback: the loop reports any error. It does nothing in
  // a reply callback, because output is written after that anyway.
  void Flush();

  // Closes now, or right after the reply callback that calls this.
  void Close(std::string why);

  Listener* listener() const { return listener_; }
  bool open() const { return context_ != nullptr; }

 private:
  struct Poll {
    uv_poll_t handle;
    AsyncSocket* socket;  // null: the context is gone, the handle is closing
  };

  absl::Status Attach(redisAsyncContext* context);
  void Arm(int events);
  bool in_callback() const { return (context_->c.flags & REDIS_IN_CALLBACK) != 0; }

  static void OnPoll(uv_poll_t* handle, int status, int events);
  static void OnConnect(redisAsyncContext* context, int status);
  static void OnFreed(void* data);
  static void AddWrite(void* data);
  static void DelWrite(void* data);
  static void Cleanup(void* data);

  uv_loop_t* const loop_;
  const TlsContext* const tls_;
  Listener* listener_;
  redisAsyncContext* context_ = nullptr;  // freed by hiredis, which then calls OnFreed
  Poll* poll_ = nullptr;                  // freed by its close callback
  int armed_ = 0;                         // UV_READABLE, UV_WRITABLE
  bool dirty_ = false;                    // output may be waiting for Flush()
  bool in_io_ = false;                    // hiredis reads or writes
  std::string why_;
};

}  // namespace holdfast::redis
