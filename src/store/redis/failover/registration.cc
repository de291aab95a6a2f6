// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/failover/registration.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_format.h"

namespace holdfast::redis {
namespace {

constexpr int64_t kWritesPerPause = 4;
// While others wait for what this daemon finds out.
constexpr absl::Duration kHurry = absl::Milliseconds(100);
// While this daemon waits for a reset. Replicas that are connected have its entry before the first.
constexpr absl::Duration kWhileWaiting = absl::Milliseconds(250);
// Bounds how long a new daemon waits for this one to reset the replica list.
constexpr absl::Duration kMaxWriteInterval = absl::Seconds(5);

}  // namespace

Registration::Registration(absl::Duration max_lease, uint64_t life, Connection* connection,
                           uv_loop_t* loop, const Clock& clock, Host host)
    : max_lease_(max_lease),
      life_(
          absl::StrFormat("%016x:%d", life,
                          absl::ToInt64Milliseconds(absl::Ceil(max_lease, absl::Milliseconds(1))))),
      connection_(*connection),
      clock_(clock),
      host_(std::move(host)),
      beat_timer_(loop, [this] { OnBeat(); }),
      timer_(loop, [this] { OnTimer(); }),
      standing_(max_lease) {}

void Registration::OnWritten(const Standing::Entry& entry, bool early, BootTime sent) {
  if (entry.new_opening) reset_ = 0;
  if (entry.new_opening || !standing_.Counts(sent)) told_ = false;
  standing_.OnWritten(entry, sent);
  const BootTime now = clock_.Now();
  if (!beat_timer_.active()) beat_timer_.Start(sent + Interval() - now);
  if (early || standing_.WantedReset(now) != 0) {
    next_write_ = std::min(next_write_, sent + (early ? kHurry : kWhileWaiting));
  }
  if (entry.reset_wanted > std::max(entry.resets, reset_) && standing_.Counts(now)) {
    reset_ = entry.reset_wanted;
    next_write_ = now;
  }
  if (standing_.waits_for_replicas()) AskReplicas();
  Arm();
}

absl::Duration Registration::Interval() const {
  return std::min(PauseAfter(max_lease_) / kWritesPerPause, kMaxWriteInterval);
}

void Registration::OnDisconnected() {
  standing_.OnLeft();
  next_write_ = BootTime::Infinite();
  beat_timer_.Stop();
  timer_.Stop();
}

void Registration::Reclaimed(std::string marker, BootTime rest_ends) {
  reclaimed_ = std::move(marker);
  rest_ends_ = rest_ends;
  next_write_ = std::min(next_write_, rest_ends);
  Arm();
}

void Registration::Arm() {
  const BootTime now = clock_.Now();
  const bool counts = standing_.Counts(now);
  if (counts && !std::exchange(told_, true)) host_.changed();
  BootTime next = next_write_;
  if (!counts) next = std::min(next, now + std::min(kHurry, standing_.Remaining(now)));
  if (next.is_infinite()) return timer_.Stop();
  timer_.Start(std::max(next - now, absl::Milliseconds(1)));
}

void Registration::OnBeat() {
  beat_timer_.StartAligned(Interval());
  next_write_ = clock_.Now();
  OnTimer();
}

void Registration::OnTimer() {
  if (!connection_.connected()) return;
  standing_.Settle(clock_.Now());
  if (clock_.Now() >= next_write_) {
    next_write_ = BootTime::Infinite();
    host_.write();
  } else if (standing_.waits_for_replicas()) {
    AskReplicas();
  }
  Arm();
}

void Registration::AskReplicas() {
  const auto learn = [this](const redisReply* reply) {
    if (reply == nullptr || IsError(reply)) return;
    ServerInfo server;
    ParseInfo(TextOf(reply), &server);
    standing_.OnReplicas(server, clock_.Now());
    Arm();
  };
  // The first says how far the entry is in the data; whoever is asked to wait for the replicas has
  // them say at once how far they are, and not within a second.
  connection_.Call({"INFO", "replication"}, learn);
  connection_.Call({"WAIT", "255", "1"}, [](const redisReply*) {});
  connection_.Call({"INFO", "replication"}, learn);
  connection_.Flush();
}

}  // namespace holdfast::redis
