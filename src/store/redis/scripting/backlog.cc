// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/scripting/backlog.h"

#include <utility>

#include "src/store/redis/protocol/request_name.h"

namespace holdfast::redis {
namespace {

// The requests of one round: few, so that other sessions follow soon, but several, because a batch
// costs less.
constexpr size_t kRequestsPerTurn = 4;

const SharedText& SessionOf(const StoreRequest& request) {
  static const SharedText kNone;
  if (const auto* op = std::get_if<AcquireOp>(&request.op)) return op->hold.session;
  if (const auto* op = std::get_if<ReleaseOp>(&request.op)) return op->hold.session;
  if (const auto* op = std::get_if<RenewOp>(&request.op)) return op->hold.session;
  return kNone;
}

bool IsUrgent(const StoreRequest& request) {
  return std::holds_alternative<ReleaseOp>(request.op) ||
         std::holds_alternative<RenewOp>(request.op) ||
         std::holds_alternative<PassOnOp>(request.op);
}

}  // namespace

void Backlog::Add(StoreRequest&& request) {
  Waiting& waiting = keys_[NameOf(request)];
  if (waiting.requests++ == 0) {
    Lane& lane = LaneOf(SessionOf(request));
    waiting.where = IsUrgent(request) ? &lane.urgent : &lane.others;
  }
  waiting.where->push_back(std::move(request));
}

std::vector<StoreRequest> Backlog::Next() {
  std::vector<StoreRequest> next;
  next.reserve(kRequestsPerTurn + 1);
  const auto lane = lanes_.begin();
  const bool others_first = lane->others_first;
  lane->others_first = !others_first;
  for (;;) {
    const bool is_others_turn = lane->urgent.empty() || (others_first && !lane->others.empty());
    Requests& from = is_others_turn ? lane->others : lane->urgent;
    if (from.empty()) break;
    if (is_others_turn) lane->others_first = false;
    const bool full = next.size() >= kRequestsPerTurn;
    if (full && !FollowsRelease(next.back(), from.front())) break;
    MoveFirst(from, next);
  }
  if (lane->urgent.empty() && lane->others.empty()) {
    lane_of_.erase(lane->session);
    lanes_.erase(lane);
  } else {
    lanes_.splice(lanes_.end(), lanes_, lane);
  }
  return next;
}

Backlog::Lane& Backlog::LaneOf(const SharedText& session) {
  const auto [it, is_new] = lane_of_.try_emplace(session);
  if (is_new) it->second = lanes_.insert(lanes_.end(), Lane{session, {}, {}});
  return *it->second;
}

void Backlog::MoveFirst(Requests& from, std::vector<StoreRequest>& to) {
  const auto it = keys_.find(NameOf(from.front()));
  if (--it->second.requests == 0) keys_.erase(it);
  to.push_back(std::move(from.front()));
  from.pop_front();
}

}  // namespace holdfast::redis
