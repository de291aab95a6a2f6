// SPDX-License-Identifier: Apache-2.0
#include "src/engine/holding/reclaim.h"

#include <algorithm>

namespace holdfast::engine {
namespace {

absl::Duration LeaseToRequest(const Hold& hold, const Turn& turn) {
  const bool for_nobody = hold.session->MayHaveMovedUnseen(turn);
  if (!for_nobody && hold.seen_in == turn.store_life) return hold.lease();
  const absl::Duration promised =
      std::clamp(hold.lease_end - turn.now, absl::Milliseconds(1), turn.options.max_lease);
  return for_nobody ? promised : std::max(promised, hold.lease());
}

// Whether a request of the owner is pending, which the store may have counted already.
bool CountIsChanging(const Hold& hold) {
  const KeySteps& steps = *hold.key->steps();
  const auto of_owner = [&](const Step& step) { return step.ref.owner == hold.owner; };
  return hold.releasing > 0 || std::ranges::any_of(steps.list, of_owner) ||
         std::ranges::any_of(steps.yielding, of_owner);
}

}  // namespace

bool MayBeForgotten(const Hold& hold, const Turn& turn) {
  return hold.seen_in != turn.store_life && !hold.partial && !hold.lost &&
         turn.now < hold.lease_end;
}

bool MayLackOps(const Hold& hold, const Turn& turn) {
  return hold.reentered && !hold.terms->recent_ops.empty() && MayBeForgotten(hold, turn);
}

bool HoldsForSure(const Key& key, absl::string_view owner, const Turn& turn) {
  const HoldList& ours = *key.holds;
  return std::any_of(ours.begin(), ours.end(), [&](const Hold* hold) {
    return hold->owner == owner && hold->seen_in == turn.store_life && !hold->lost &&
           !hold->being_released() && turn.now < hold->lease_end;
  });
}

RenewOp Renewing(const Hold& hold, const Turn& turn) {
  RenewOp op{hold.ref(), LeaseToRequest(hold, turn), hold.mode, std::nullopt, hold.renewal->note};
  // A promoted replica, or one server of a Redlock, may have missed a re-entry or its release.
  const bool may_differ = hold.reentered || (hold.taken_over && hold.seen_in != turn.store_life) ||
                          hold.session->MayHaveSurplusCounts();
  const bool knows_count = hold.session->confirmed() || hold.seen_in != turn.store_life;
  if (may_differ && knows_count && !CountIsChanging(hold)) {
    op.agreed = Agreed{.token = 0, .count = hold.count};
  }
  return op;
}

AcquireOp Reclaiming(const Hold& hold, const Turn& turn) {
  AcquireOp op;
  op.hold = hold.ref();
  op.mode = hold.mode;
  op.limit = hold.terms->limit;
  op.lease = LeaseToRequest(hold, turn);
  op.max_hold = hold.terms->max_hold_end - turn.now;
  op.min_hold = std::max(hold.terms->min_hold_end - turn.now, absl::ZeroDuration());
  op.release_delay = turn.options.ReleaseDelayOf(hold.key->name);
  op.note = hold.terms->note;
  op.held_for = turn.now - hold.granted;
  const auto& ops = hold.terms->recent_ops;
  op.operation = operation::Reclaim{hold.token, hold.count, {ops.begin(), ops.end()}};
  return op;
}

}  // namespace holdfast::engine
