// SPDX-License-Identifier: Apache-2.0
#include "server/fleet/waiter_publisher.h"

#include <utility>
#include <vector>

#include "absl/hash/hash.h"

namespace holdfast::server {
namespace {

constexpr absl::Duration kWaitersInterval = absl::Milliseconds(250);
constexpr absl::Duration kWaitersRefreshInterval = absl::Seconds(4);

// Stays the same for as long as the same requests wait.
size_t DigestOfWaiters(const std::vector<engine::KeyWaiters>& keys, BootTime now) {
  size_t digest = 0;
  for (const engine::KeyWaiters& key : keys) {
    digest = absl::HashOf(digest, key.name, key.count);
    for (const engine::WaiterInLine& waiter : key.first) {
      digest = absl::HashOf(digest, (now - waiter.waiting_for).nanos());
    }
  }
  return digest;
}

}  // namespace

WaiterPublisher::WaiterPublisher(const FleetContext* context)
    : context_(*context),
      timer_(context->loop, [this] { Publish(); }),
      refresh_timer_(context->loop, [this] { Refresh(); }) {}

void WaiterPublisher::Refresh() {
  Republish();
  Publish();
}

void WaiterPublisher::Publish() {
  const Moment now = context_.Now();
  const std::vector<engine::KeyWaiters> keys =
      context_.engine.LongestWaits(kShortestPublishedWait, now.boot);
  if (keys.empty() && value_.empty()) return;
  timer_.Start(kWaitersInterval);
  const size_t digest = DigestOfWaiters(keys, now.boot);
  if (writing_ || (digest == digest_ && !stale_)) return;
  digest_ = digest;
  stale_ = false;
  refresh_timer_.StartAligned(kWaitersRefreshInterval);
  Directory::Change change{.table = Directory::Table::kWaiters,
                           .name = context_.daemon_id,
                           .value = "",
                           .keep = kKeepWaiters};
  if (keys.empty()) {
    change.kind = Directory::Change::Kind::kRemove;
    change.value = std::exchange(value_, "");
  } else {
    change.value = value_ = EncodeWaiters(keys, now);
  }
  writing_ = true;
  context_.directory.Write(std::move(change), [this](const absl::Status&) { writing_ = false; });
}

}  // namespace holdfast::server
