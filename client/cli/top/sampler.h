// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <grpcpp/channel.h>

#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <thread>

#include "absl/status/status.h"
#include "client/cli/common/options.h"
#include "client/cli/top/event_counter.h"
#include "client/cli/top/sample.h"
#include "holdfast/v1/admin.grpc.pb.h"
#include "holdfast/v1/lock.grpc.pb.h"

namespace holdfast::cli {

// Takes a sample at once and after each interval, or less often if samples are slow. It has its own
// threads, so that a slow or absent daemon never blocks the keyboard. It keeps trying after a
// failure.
class Sampler {
 public:
  // Receives each sample, and how listing the locks ended. Called on the sampler's thread.
  using OnSample = std::function<void(Sample, const absl::Status&)>;

  Sampler(const std::shared_ptr<grpc::Channel>& channel, GlobalOptions global, TopOptions options,
          OnSample on_sample);
  // Cancels the calls in progress.
  ~Sampler();
  Sampler(const Sampler&) = delete;
  Sampler& operator=(const Sampler&) = delete;

 private:
  void SampleRepeatedly();
  void WatchRepeatedly();
  absl::Status ListLocks(Sample* sample);
  absl::Status ListSessions(Sample* sample);
  // Reads the stream that `start` opens until it ends or `take` returns false.
  template <typename Response, typename Start, typename Take>
  absl::Status Read(absl::Duration timeout, Start start, Take take);
  // False once it is stopping.
  bool Pause(absl::Duration duration);

  const GlobalOptions global_;
  const TopOptions options_;
  const OnSample on_sample_;
  const std::shared_ptr<grpc::Channel> channel_;
  const std::unique_ptr<v1::LockService::Stub> locks_;
  const std::unique_ptr<v1::AdminService::Stub> admin_;
  const MachineClock clock_;
  EventCounter events_;

  std::mutex mutex_;
  std::condition_variable stopped_;       // both threads pause on it
  bool stopping_ = false;                 // guarded by mutex_
  std::set<grpc::ClientContext*> calls_;  // guarded by mutex_
  std::thread watcher_;
  std::thread lister_;
};

}  // namespace holdfast::cli
