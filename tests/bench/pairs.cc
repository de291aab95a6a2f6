// SPDX-License-Identifier: Apache-2.0
#include "tests/bench/pairs.h"

#include <atomic>

#include "absl/strings/str_cat.h"
#include "src/base/clock.h"
#include "tests/bench/stream.h"

namespace holdfast::bench {
namespace {

double Micros(absl::Duration duration) { return absl::ToDoubleMicroseconds(duration); }

class PairsLoad {
 public:
  PairsLoad(const std::string& address, int in_flight)
      : sent_(static_cast<size_t>(in_flight)),
        stream_(&loop_, Connect(address), [this](const v1::SessionEvent& e) { OnEvent(e); }) {}

  absl::StatusOr<PairsResult> Run(absl::Duration span) {
    absl::Status status = loop_.RunUntil([this] { return stream_.opened(); });
    if (!status.ok()) return status;
    const BootTime begin = clock_.Now();
    end_ = begin + span;
    for (size_t i = 0; i < sent_.size(); ++i) Acquire(i);
    stream_.Flush();
    status = loop_.RunUntil([this] { return busy_ == 0 || !failure_.ok(); });
    if (!status.ok()) return status;
    if (!failure_.ok()) return failure_;
    result_.count = static_cast<double>(result_.micros.size());
    result_.per_second = result_.count / absl::ToDoubleSeconds(last_ - begin);
    return std::move(result_);
  }

 private:
  // Answers come nearly in order, so a command's place is free again long before it is needed.
  static constexpr size_t kPlaces = 1 << 16;

  v1::SessionCommand& Command(size_t pair) {
    v1::SessionCommand& command = stream_.Add();
    pair_of_[command.request_id() % kPlaces] = pair;
    return command;
  }

  void Acquire(size_t pair) {
    ++busy_;
    sent_[pair] = clock_.Now();
    static std::atomic<uint64_t> keys_used = 0;
    v1::AcquireRequest& acquire = *Command(pair).mutable_acquire();
    acquire.set_key(absl::StrCat("bench:pair:", keys_used++));
    acquire.mutable_wait()->set_seconds(60);
  }

  void OnEvent(const v1::SessionEvent& event) {
    if (!event.has_reply()) return;
    const size_t pair = pair_of_[event.reply().request_id() % kPlaces];
    if (event.reply().has_release()) {
      --busy_;
      last_ = clock_.Now();
      result_.micros.push_back(Micros(last_ - sent_[pair]));
      if (last_ < end_) Acquire(pair);
    } else if (event.reply().acquire().has_grant()) {
      const v1::Grant& grant = event.reply().acquire().grant();
      v1::ReleaseRequest& release = *Command(pair).mutable_release();
      release.set_key(grant.key());
      release.set_owner(grant.owner());
      release.set_hold_id(grant.hold_id());
    } else {
      failure_ = absl::InternalError(absl::StrCat("a pair failed: ", event.ShortDebugString()));
    }
  }

  const MachineClock clock_;
  std::vector<BootTime> sent_;  // of each pair in flight
  std::vector<size_t> pair_of_ = std::vector<size_t>(kPlaces);
  size_t busy_ = 0;
  BootTime end_;
  BootTime last_;
  PairsResult result_;
  absl::Status failure_;
  Loop loop_;
  Stream stream_;
};

}  // namespace

absl::StatusOr<PairsResult> StreamPairs(const std::string& address, int in_flight,
                                        absl::Duration span) {
  return PairsLoad(address, in_flight).Run(span);
}

}  // namespace holdfast::bench
