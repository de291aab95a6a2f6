// SPDX-License-Identifier: Apache-2.0
//
// A session as lean as gRPC allows: one thread, one completion queue for all streams of a load, and
// messages in arenas. What a load measures should be the daemon.
#pragma once

#include <grpcpp/grpcpp.h>

#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "holdfast/v1/lock.grpc.pb.h"
#include "src/base/clock.h"
#include "tests/bench/lean_grpc.h"

namespace holdfast::bench {

// Every channel made here is a connection of its own.
std::shared_ptr<grpc::Channel> Connect(const std::string& address);

// The one thread's: whoever calls RunUntil carries out what its streams are told.
class Loop {
 public:
  Loop() = default;
  ~Loop();
  Loop(const Loop&) = delete;
  Loop& operator=(const Loop&) = delete;

  // Works until `done`, asked after each event. UNAVAILABLE: a stream broke, or nothing at all
  // happened for ten seconds.
  absl::Status RunUntil(const std::function<bool()>& done);
  // Has `then` called once that time is over, to the millisecond or so. None may be left when a
  // stream ends.
  void After(absl::Duration time, std::function<void()> then);

 private:
  friend class Stream;
  // Carries out one event; false: there was none for too long.
  bool Next();

  const MachineClock clock_;
  std::multimap<BootTime, std::function<void()>> later_;
  grpc::CompletionQueue queue_;
  absl::Status broken_;
};

class Stream {
 public:
  // Called for every event but `opened` and `health`.
  using Handler = std::function<void(const v1::SessionEvent&)>;

  // Opens a session with the libraries' features. It needs no pings while a benchmark runs.
  Stream(Loop* loop, const std::shared_ptr<grpc::Channel>& channel, Handler handler);
  // Ends the session, and waits until that is done.
  ~Stream();
  Stream(const Stream&) = delete;
  Stream& operator=(const Stream&) = delete;

  bool opened() const { return opened_; }

  // A command with its request id, to be filled in; it goes out with all others that are ready when
  // the events of a message have been handled, or with Flush(). It gets its command id then.
  v1::SessionCommand& Add();
  void Flush();

 private:
  friend class Loop;
  struct Step {
    Stream* stream;
    void (Stream::*done)(bool ok);
  };

  void OnStarted(bool ok);
  void OnRead(bool ok);
  void OnWritten(bool ok);
  void Break();
  void Read();
  void SetCommandId(v1::SessionCommand& command) const;

  Loop* const loop_;
  const Handler handler_;
  const std::string id_prefix_;
  grpc::ClientContext context_;
  std::unique_ptr<v1::LockService::Stub> stub_;
  std::unique_ptr<grpc::ClientAsyncReaderWriter<v1::SessionRequest, v1::SessionResponse>> rpc_;
  Step started_{this, &Stream::OnStarted};
  Step read_{this, &Stream::OnRead};
  Step written_{this, &Stream::OnWritten};
  int under_way_ = 0;
  bool writing_ = true;  // or not started yet
  bool opened_ = false;
  bool closing_ = false;
  uint64_t last_id_ = 0;
  std::list<InArena<v1::SessionRequest>> unsent_;
  InArena<v1::SessionResponse> incoming_;
};

}  // namespace holdfast::bench
