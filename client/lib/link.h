// SPDX-License-Identifier: Apache-2.0
//
// One stream to a daemon, from its first message to its end. Whatever is ready
// to be sent goes into one message, one write at a time. What is said on it, and
// what its end means, is its listener's business.
//
// Threading: any thread. No lock may be held that the listener takes when Start,
// Flush or BreakOff is called: gRPC may react within the call.
#pragma once

#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>
#include <grpcpp/support/client_callback.h>

#include <memory>
#include <mutex>

#include "absl/status/status.h"
#include "client/lib/stream_effects.h"
#include "holdfast/v1/lock.grpc.pb.h"

namespace holdfast::client {

class Link final : public grpc::ClientBidiReactor<v1::SessionRequest, v1::SessionResponse> {
 public:
  // Called on gRPC's threads, one call at a time.
  class Listener {
   public:
    virtual ~Listener() = default;
    // What it adds to the link goes out without a Flush.
    virtual void OnMessage(StreamId stream, v1::SessionResponse& message) = 0;
    // The last call. From here on the link may be destroyed, by another thread.
    virtual void OnLinkEnd(StreamId stream, const absl::Status& end) = 0;
  };

  Link(const std::shared_ptr<grpc::Channel>& channel, StreamId stream, Listener* listener);
  ~Link() override;

  // Merges the message into the next one, which goes out with Start or Flush, in parts of at most
  // `max_commands`. After `close` the stream is half-closed.
  void Add(v1::SessionRequest message, uint32_t max_commands);
  // Begins the stream with what was added.
  void Start();
  void Flush();
  // Ends the stream without a word.
  void BreakOff() { context_.TryCancel(); }
  // Ends all calls to the listener. If gRPC has not finished the stream, the link is never freed.
  static void Abandon(const std::shared_ptr<Link>& link);
  // After a response: whether the connection got a GOAWAY or has just broken.
  bool IsGoingAway() const { return channel_->GetState(false) != GRPC_CHANNEL_READY; }

 private:
  void OnReadDone(bool ok) override;
  void OnWriteDone(bool ok) override;
  void OnWritesDoneDone(bool ok) override { OnWriteDone(ok); }
  void OnDone(const grpc::Status& status) override;

  // Lets gRPC finish the stream once nothing more will be started on it from outside a reaction.
  void LetGoIfIdle();

  std::mutex listener_mutex_;  // held during each call to the listener
  // Guarded by listener_mutex_.
  Listener* listener_;  // null once the stream is finished or abandoned

  const StreamId stream_;
  const std::shared_ptr<grpc::Channel> channel_;
  const std::unique_ptr<v1::LockService::Stub> stub_;
  grpc::ClientContext context_;
  v1::SessionResponse incoming_;  // of the read under way
  v1::SessionRequest outgoing_;   // of the write under way

  std::mutex mutex_;
  // Guarded by mutex_.
  v1::SessionRequest next_;  // what the next write takes along
  int room_ = 0;             // commands in a message
  bool has_next_ = false;
  bool writing_ = true;   // Start, a write or the half-close is under way
  bool closing_ = false;  // half-close when everything is written
  bool half_closed_ = false;
  bool reading_ = true;  // until a read fails: then gRPC is about to finish the stream
  bool holding_ = true;  // AddHold is in force
};

}  // namespace holdfast::client
