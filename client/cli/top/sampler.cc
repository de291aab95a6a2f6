// SPDX-License-Identifier: Apache-2.0
#include "client/cli/top/sampler.h"

#include <grpc/support/time.h>

#include <algorithm>
#include <utility>

#include "client/cli/common/connection.h"
#include "client/cli/common/report.h"
#include "client/lib/convert.h"

namespace holdfast::cli {
namespace {

constexpr size_t kMaxSampledRows = 20'000;
constexpr absl::Duration kSampleTimeout = absl::Seconds(10);
// The pause after a sample is at least this many times as long as the sample took, because a
// listing can keep the store busy throughout.
constexpr int64_t kPauseFactor = 4;

}  // namespace

Sampler::Sampler(const std::shared_ptr<grpc::Channel>& channel, GlobalOptions global,
                 TopOptions options, OnSample on_sample)
    : global_(std::move(global)),
      options_(std::move(options)),
      on_sample_(std::move(on_sample)),
      channel_(channel),
      locks_(v1::LockService::NewStub(channel)),
      admin_(v1::AdminService::NewStub(channel)),
      watcher_([this] { WatchRepeatedly(); }),
      lister_([this] { SampleRepeatedly(); }) {}

Sampler::~Sampler() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
    for (grpc::ClientContext* call : calls_) call->TryCancel();
  }
  stopped_.notify_all();
  watcher_.join();
  lister_.join();
}

bool Sampler::Pause(absl::Duration duration) {
  std::unique_lock lock(mutex_);
  return !stopped_.wait_for(lock, absl::ToChronoMilliseconds(duration), [&] { return stopping_; });
}

template <typename Response, typename Start, typename Take>
absl::Status Sampler::Read(absl::Duration timeout, Start start, Take take) {
  grpc::ClientContext context;
  if (timeout != absl::InfiniteDuration()) {
    context.set_deadline(gpr_time_from_nanos(absl::ToInt64Nanoseconds(timeout), GPR_TIMESPAN));
  }
  {
    const std::lock_guard lock(mutex_);
    if (stopping_) return absl::CancelledError();
    calls_.insert(&context);
  }
  const auto reader = start(&context);
  bool wants_more = true;
  for (Response response; reader->Read(&response);) {
    if (!wants_more) continue;
    wants_more = take(response);
    if (!wants_more) context.TryCancel();
  }
  const grpc::Status status = reader->Finish();
  const std::lock_guard lock(mutex_);
  calls_.erase(&context);
  return status.ok() || !wants_more ? absl::OkStatus() : client::StatusOf(status, context);
}

absl::Status Sampler::ListLocks(Sample* sample) {
  v1::ListRequest request;
  request.set_namespace_(global_.ns);
  request.set_prefix(options_.prefix);
  request.set_include_awaited(true);
  return Read<v1::ListResponse>(
      kSampleTimeout, [&](auto* context) { return locks_->List(context, request); },
      [&](v1::ListResponse& page) {
        for (auto& state : *page.mutable_keys()) sample->locks.push_back({std::move(state)});
        sample->truncated = sample->locks.size() >= kMaxSampledRows;
        return !sample->truncated;
      });
}

absl::Status Sampler::ListSessions(Sample* sample) {
  return Read<v1::ListSessionsResponse>(
      kSampleTimeout, [&](auto* context) { return admin_->ListSessions(context, {}); },
      [&](v1::ListSessionsResponse& page) {
        for (auto& one : *page.mutable_sessions()) sample->sessions.push_back(std::move(one));
        return sample->sessions.size() < kMaxSampledRows;
      });
}

void Sampler::SampleRepeatedly() {
  absl::Duration pause;
  do {
    const BootTime began = clock_.Now();
    Sample sample;
    const absl::Status locks = ListLocks(&sample);
    const absl::Status sessions = client::IsUnreachable(locks) ? locks : ListSessions(&sample);
    if (locks.ok() && sample.locks.empty()) {
      sample.grace_period = GracePeriodOf(channel_, global_.ns, options_.prefix);
    }
    if (!locks.ok()) sample.failure = Explain(locks, global_);
    if (!sessions.ok()) sample.sessions_failure = Explain(sessions, global_);
    events_.Fill(clock_.Now(), &sample);
    pause = std::max(options_.interval, kPauseFactor * (clock_.Now() - began));
    on_sample_(std::move(sample), locks);
  } while (Pause(pause));
}

void Sampler::WatchRepeatedly() {
  v1::WatchRequest request;
  request.set_namespace_(global_.ns);
  request.set_prefix(options_.prefix);
  do {
    bool began = false;
    // A failure shows as missing rates; listing reports those that matter.
    Read<v1::WatchResponse>(
        absl::InfiniteDuration(), [&](auto* context) { return locks_->Watch(context, request); },
        [&](const v1::WatchResponse& response) {
          if (!std::exchange(began, true)) events_.OnWatchBegan(clock_.Now());
          for (const v1::WatchEvent& event : response.events()) events_.Count(event);
          return true;
        })
        .IgnoreError();
    events_.OnWatchEnded();
  } while (Pause(options_.interval));
}

}  // namespace holdfast::cli
