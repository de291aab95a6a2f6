// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/requests/batcher.h"

#include <algorithm>
#include <utility>

#include "src/base/limits.h"
#include "src/store/redis/protocol/request_name.h"

namespace holdfast::redis {
namespace {

// One call blocks the server for about a millisecond at most.
constexpr size_t kWorkPerCall = 64;
// A request that fits the fast path still takes the general one if its key is contended.
constexpr size_t kRequestsPerCall = 16;
constexpr size_t kFewRequests = 8;  // for which a call has room from the start
// The last request waits about 10 ms at the server. This keeps a server busy that is a millisecond
// away.
constexpr size_t kWorkInFlight = 4 * kWorkPerCall;
// On a slow link, each round in the backlog would cost a renewal a round trip.
constexpr size_t kWorkInFlightIfSlow = 16 * kWorkInFlight;
// This much is written before the iteration ends. The server responds in one piece to what it reads
// in one, so daemon and server would otherwise take turns instead of working at the same time.
constexpr size_t kWorkPerWrite = kWorkPerCall;

// The ratio of their instruction counts (tests/bench/instructions.txt).
constexpr size_t WorkOfRenewals(size_t count) { return std::max<size_t>(count * 2 / 3, 1); }
static_assert(WorkOfRenewals(limits::kRenewalsAtOnce) <= kWorkInFlight,
              "a renewal that has waited in the engine must not wait in the backlog too");

}  // namespace

Batcher::Batcher(Connection* connection, const Pipeline& pipeline, const KeyLayout& layout,
                 Output output)
    : connection_(*connection), pipeline_(pipeline), layout_(layout), output_(std::move(output)) {}

void Batcher::EndIteration() {
  SendBatch();
  expected_ = 0;
  unwritten_work_ = 0;
}

bool Batcher::MustWait(const StoreRequest& request) const {
  if (backlog_.empty()) {
    if (HasRoom()) return false;
    if (batch_ != nullptr && FollowsRelease(batch_->requests.back(), request)) return false;
  }
  return IsApplied(request) || std::holds_alternative<RenewOp>(request.op) ||
         std::holds_alternative<ForceOp>(request.op) ||
         std::holds_alternative<InspectOp>(request.op);
}

bool Batcher::HasRoom() const {
  return pipeline_.work_in_flight() + (batch_ != nullptr ? batch_->work : 0) <
         (pipeline_.slow() ? kWorkInFlightIfSlow : kWorkInFlight);
}

void Batcher::Add(Script script, StoreRequest&& request) {
  const bool renewal = script == Script::kRenew;
  const size_t work = renewal ? 0 : crowds_.WorkOf(request, NameOf(request), watched_);
  const int slot = layout_.SlotOf(NameOf(request));
  if (batch_ != nullptr) {
    const bool full =
        renewal ? batch_->requests.size() >= limits::kRenewalsPerCall
                : batch_->work + work > kWorkPerCall || batch_->requests.size() >= kRequestsPerCall;
    // A waiter's attempt goes with the release in front of it, so that no request comes between
    // them.
    const bool follows = full && !renewal && FollowsRelease(batch_->requests.back(), request);
    const bool other_kind = (batch_->script == Script::kRenew) != renewal;
    if (other_kind || batch_->slot != slot || (full && !follows)) SendBatch();
    if (unwritten_work_ >= kWorkPerWrite) {
      unwritten_work_ = 0;
      connection_.Flush();
    }
  }
  if (batch_ == nullptr) {
    batch_ = std::make_unique<Command>(script);
    batch_->slot = slot;
    // In a cluster, consecutive requests seldom share a slot.
    if (slot == kNoSlot)
      batch_->requests.reserve(std::clamp(expected_, kFewRequests, kRequestsPerCall));
  }
  batch_->requests.push_back(std::move(request));
  batch_->work = renewal ? WorkOfRenewals(batch_->requests.size()) : batch_->work + work;
}

void Batcher::SendBatch() {
  if (batch_ == nullptr) return;
  unwritten_work_ += batch_->work;
  output_(std::move(batch_));
}

void Batcher::Send(std::unique_ptr<Command> command) {
  SendBatch();
  output_(std::move(command));
}

void Batcher::SendNow(std::unique_ptr<Command> command) {
  Send(std::move(command));
  connection_.Flush();
}

void Batcher::Clear() {
  batch_.reset();
  backlog_ = {};
}

}  // namespace holdfast::redis
