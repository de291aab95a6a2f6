// SPDX-License-Identifier: Apache-2.0
//
// Takes locks and gives them back over one session, as fast as the daemon answers, on keys that
// nobody else has. Threads: Run blocks; all else happens on gRPC's threads, one at a time.
#pragma once

#include <grpcpp/channel.h>

#include <condition_variable>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/lib/link.h"
#include "src/base/clock.h"

namespace holdfast::cli {

inline constexpr size_t kPairsAtOnce = 64;

struct PairFigures {
  std::vector<absl::Duration> alone;  // of each pair with nothing else going on; sorted, not empty
  double per_second = 0;              // with kPairsAtOnce under way
};

class PairLoad final : public client::Link::Listener {
 public:
  PairLoad(const std::shared_ptr<grpc::Channel>& channel, std::string ns);

  // Measures one after the other for the first half of `span`, and many at once for the second.
  absl::StatusOr<PairFigures> Run(absl::Duration span);

 private:
  void OnMessage(client::StreamId stream, v1::SessionResponse& message) override;
  void OnLinkEnd(client::StreamId stream, const absl::Status& end) override;
  void OnReply(const v1::SessionReply& reply);
  void OnPair(size_t number);
  void Begin(size_t pairs);
  v1::SessionCommand Command(size_t number);
  void Acquire(size_t number);
  void End(const absl::Status& failure);

  const MachineClock clock_;
  const std::string ns_;
  const std::string prefix_;  // of the keys
  client::Link link_;
  absl::Duration span_;  // of each half

  // gRPC's threads'.
  v1::SessionRequest next_;
  uint32_t max_commands_ = 1;
  uint64_t last_id_ = 0;
  std::map<uint64_t, size_t> numbers_;  // which pair a request under way belongs to
  size_t under_way_ = 0;
  bool many_ = false;
  double count_ = 0;
  BootTime begin_;
  BootTime sent_;

  std::mutex mutex_;
  std::condition_variable changed_;
  // Guarded by mutex_.
  PairFigures figures_;
  absl::Status failure_;
  bool over_ = false;
  bool link_ended_ = false;
};

}  // namespace holdfast::cli
