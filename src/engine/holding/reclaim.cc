// SPDX-License-Identifier: Apache-2.0
#include "src/engine/holding/reclaim.h"

#include <algorithm>

#include "src/base/limits.h"
#include "src/engine/core/outbox.h"

namespace holdfast::engine {
namespace {

absl::Duration LeaseToRequest(const Hold& hold, const Environment& env) {
  const absl::Duration promised =
      std::clamp(hold.lease_end - env.now, absl::Milliseconds(1), env.options.max_lease);
  if (hold.session->MayHaveMovedUnseen(env)) return promised;
  // A hold that may have been released must not outlast a full grace period.
  if (hold.session->OwesPingInGrace(env)) {
    const absl::Duration of_grace = env.data_lost_at + env.options.max_lease - env.now;
    if (of_grace < hold.lease()) return std::max(promised, of_grace);
  }
  return hold.seen_in_generation == env.store_generation ? hold.lease()
                                                         : std::max(promised, hold.lease());
}

// Whether a request of the owner is pending, which the store may have counted already.
bool CountIsChanging(const Hold& hold) {
  const RequestQueue& requests = hold.key->requests();
  const auto of_owner = [&](const KeyRequest& request) { return request.ref.owner == hold.owner; };
  return hold.releasing > 0 || std::ranges::any_of(requests.list, of_owner) ||
         std::ranges::any_of(requests.low_priority, of_owner);
}

// Leaves room for the ops that only the store knows.
constexpr size_t kRecentOps = limits::kOpsPerHold / 2;

void AppendOp(const SharedText& op_id, Hold& hold) {
  if (!Environment::IsOpOfCommand(op_id) || !hold.details.has_value()) return;
  auto& ops = hold.details.Mutable().recent_ops;
  if (std::find(ops.begin(), ops.end(), op_id) != ops.end()) return;
  if (ops.size() == kRecentOps) ops.erase(ops.begin());
  ops.push_back(op_id);
}

}  // namespace

bool MayBeForgotten(const Hold& hold, const Environment& env) {
  return hold.seen_in_generation != env.store_generation && !hold.partial && !hold.lost &&
         env.now < hold.lease_end;
}

bool MayLackOps(const Hold& hold, const Environment& env) {
  return hold.reentered && !hold.details->recent_ops.empty() && MayBeForgotten(hold, env);
}

bool HoldsSinceDataLoss(const Key& key, absl::string_view owner, LocalId asking,
                        const Environment& env) {
  const HoldList& ours = key.holds;
  return std::any_of(ours.begin(), ours.end(), [&](const Hold* hold) {
    // The server pings for a stationary session, so it can miss a release at another daemon.
    if (hold->session->stationary() && hold->granted < env.data_lost_at) return false;
    return hold->owner == owner && hold->seen_in_generation == env.store_generation &&
           !hold->lost && !hold->being_released() && env.now < hold->lease_end &&
           hold->session->channel() != 0 &&
           (hold->session->id == asking || !hold->session->MayHaveLeftBeforeDataLoss(env));
  });
}

RenewOp RenewOpFor(const Hold& hold, const Environment& env) {
  RenewOp op{hold.ref(), LeaseToRequest(hold, env), hold.mode, std::nullopt, hold.renewal.note};
  // A promoted replica, or one server of a Redlock, may have missed a re-entry or its release.
  const bool may_differ = hold.reentered ||
                          (hold.taken_over && hold.seen_in_generation != env.store_generation) ||
                          hold.session->MayHaveSurplusCounts();
  const bool knows_count =
      hold.session->confirmed() || hold.seen_in_generation != env.store_generation;
  if (may_differ && knows_count && !CountIsChanging(hold)) {
    op.agreed = Agreed{.token = 0, .count = hold.count};
  }
  return op;
}

AcquireOp ReclaimOpFor(const Hold& hold, const Environment& env) {
  AcquireOp op;
  op.hold = hold.ref();
  FillTerms(hold.details->terms, env.options, op);
  op.mode = hold.mode;
  op.min_hold = std::max(hold.details->min_hold_end - env.now, absl::ZeroDuration());
  op.lease = LeaseToRequest(hold, env);
  op.max_hold = hold.details->max_hold_end - env.now;
  op.held_for = env.now - hold.granted;
  const auto& ops = hold.details->recent_ops;
  op.operation = operation::Reclaim{hold.token, hold.count, {ops.begin(), ops.end()}};
  return op;
}

void NoteAcquireOp(const SharedText& op_id, const Granted& granted, Hold* hold) {
  if (!hold->session->resumable()) return;
  const bool count_was_lost = granted.hold_count < hold->count + (granted.replayed ? 0 : 1);
  if (count_was_lost) ClearRecentOps(*hold);
  if (Environment::IsOpOfCommand(op_id) || granted.hold_count > 1) hold->details.Mutable();
  AppendOp(op_id, *hold);
}

void NoteReleaseOp(const SharedText& op_id, Hold& hold) {
  if (hold.session->resumable()) AppendOp(op_id, hold);
}

void ClearRecentOps(Hold& hold) {
  if (hold.details.has_value()) hold.details.Mutable().recent_ops.clear();
}

}  // namespace holdfast::engine
