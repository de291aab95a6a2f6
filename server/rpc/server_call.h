// SPDX-License-Identifier: Apache-2.0
//
// A call that the daemon serves, with the interface of gRPC's reactors (grpcpp/support/
// server_callback.h), but over a queue of our own: completion_thread.h says why.
//
// At most one read and one write are under way at a time. OnCancel is called if the call is over
// before its client has its status, and OnDone when nothing is called any more: then the call may
// delete itself, and must have been finished. All of it on the completion queue's thread; what
// starts something may be called by any.
#pragma once

#include <grpcpp/server_context.h>
#include <grpcpp/support/async_stream.h>
#include <grpcpp/support/async_unary_call.h>
#include <grpcpp/support/byte_buffer.h>

#include <atomic>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <utility>

#include "absl/time/time.h"
#include "server/access/credentials.h"
#include "src/base/grpc_queue.h"

namespace holdfast::server {

class ServerCall;

// Counts the calls that are open or awaited. Each may still start an operation on the completion
// queue, and gRPC aborts the process if that queue has been shut down.
class OpenCall {
 public:
  OpenCall() { count_.fetch_add(1, std::memory_order_relaxed); }
  ~OpenCall() {
    if (count_.fetch_sub(1, std::memory_order_release) > 1) return;
    const std::lock_guard<std::mutex> lock(mutex_);
    none_open_.notify_all();
  }
  OpenCall(const OpenCall&) = delete;
  OpenCall& operator=(const OpenCall&) = delete;

  // False if calls are still open at the limit.
  static bool AwaitNone(absl::Duration limit) {
    std::unique_lock<std::mutex> lock(mutex_);
    return none_open_.wait_for(lock, absl::ToChronoMilliseconds(limit), [] { return count_ == 0; });
  }

 private:
  static inline std::atomic<int> count_ = 0;
  static inline std::mutex mutex_;
  static inline std::condition_variable none_open_;
};

// gRPC's part of a call, whose request has come in.
template <typename Stream>
struct ArrivedCall {
  // Completed when the call is over.
  struct End final : Tag {
    void OnComplete(bool ok) override;
    ServerCall* call = nullptr;
  };

  OpenCall open;
  grpc::ServerContext context;
  End end;
  grpc::ByteBuffer request;  // not of a stream in both directions
  Stream stream{&context};
  Principal principal;  // set under a policy, before the call is handled
};

using SessionTransport =
    ArrivedCall<grpc::ServerAsyncReaderWriter<grpc::ByteBuffer, grpc::ByteBuffer>>;
using WriterTransport = ArrivedCall<grpc::ServerAsyncWriter<grpc::ByteBuffer>>;
using UnaryTransport = ArrivedCall<grpc::ServerAsyncResponseWriter<grpc::ByteBuffer>>;

class ServerCall {
 public:
  ServerCall(const ServerCall&) = delete;
  ServerCall& operator=(const ServerCall&) = delete;
  void OnEnd();

 protected:
  // An operation of one kind, of which there is one at a time.
  class Operation final : public Tag {
   public:
    using Event = void (ServerCall::*)(bool ok);
    Operation(ServerCall* call, Event event) : call_(call), event_(event) {}
    // To be given to gRPC.
    void* Begin() {
      call_->under_way_.fetch_add(1, std::memory_order_relaxed);
      return static_cast<Tag*>(this);
    }
    void OnComplete(bool ok) override {
      (call_->*event_)(ok);
      call_->Complete();
    }

   private:
    ServerCall* const call_;
    const Event event_;
  };

  explicit ServerCall(const grpc::ServerContext& context) : context_of_call_(context) {}
  ~ServerCall() = default;

  virtual void OnCancel() {}
  virtual void OnDone() = 0;
  virtual void OnReadDone(bool /*ok*/) {}
  virtual void OnWriteDone(bool /*ok*/) {}

  void* BeginRead() { return read_.Begin(); }
  void* BeginWrite() { return write_.Begin(); }
  void* BeginMetadata() { return metadata_.Begin(); }
  // Once.
  void* BeginFinish() { return static_cast<Tag*>(&finish_); }

 private:
  void OnOther(bool /*ok*/) {}
  void Complete() {
    if (under_way_.fetch_sub(1, std::memory_order_acq_rel) == 1) OnDone();
  }

  const grpc::ServerContext& context_of_call_;
  std::atomic<int> under_way_{2};  // the call itself, and its finish
  Operation read_{this, &ServerCall::OnReadDone};
  Operation write_{this, &ServerCall::OnWriteDone};
  Operation metadata_{this, &ServerCall::OnOther};
  Operation finish_{this, &ServerCall::OnOther};
};

inline void ServerCall::OnEnd() {
  if (context_of_call_.IsCancelled()) OnCancel();
  Complete();
}

// With gRPC's part of it. Of what starts something, a call has what its transport has.
template <typename Transport>
class CallOver : public ServerCall {
 protected:
  explicit CallOver(std::unique_ptr<Transport> transport)
      : ServerCall(transport->context), transport_(std::move(transport)) {
    transport_->end.call = this;
  }

  grpc::ServerContext& context() { return transport_->context; }
  const Principal& principal() const { return transport_->principal; }
  const grpc::ByteBuffer& request() const { return transport_->request; }

  void SendInitialMetadata() { transport_->stream.SendInitialMetadata(BeginMetadata()); }
  // `into` is the call's until OnReadDone.
  void StartRead(grpc::ByteBuffer* into) { transport_->stream.Read(into, BeginRead()); }
  void StartWrite(const grpc::ByteBuffer& message) {
    transport_->stream.Write(message, BeginWrite());
  }
  // Once; nothing is written after it.
  void Finish(const grpc::Status& status) { transport_->stream.Finish(status, BeginFinish()); }
  void FinishWith(const grpc::ByteBuffer& answer) {
    transport_->stream.Finish(answer, grpc::Status::OK, BeginFinish());
  }
  void FinishWithError(const grpc::Status& status) {
    transport_->stream.FinishWithError(status, BeginFinish());
  }

 private:
  const std::unique_ptr<Transport> transport_;
};

template <typename Stream>
void ArrivedCall<Stream>::End::OnComplete(bool /*ok*/) {
  call->OnEnd();
}

}  // namespace holdfast::server
