// SPDX-License-Identifier: Apache-2.0
#include "src/engine/waiting/step_requests.h"

#include "src/engine/holding/reclaim.h"
#include "src/engine/records/key.h"
#include "src/engine/records/waiter.h"

namespace holdfast::engine {
namespace {

// `take` is a new request, so its operation is an Acquire.
void FillOperation(const TakeStep& step, const Turn& turn, AcquireOp& take) {
  if (step.kind == TakeKind::kReplay) {
    take.operation = operation::Replay{};
    return;
  }
  const Waiter& waiter = *step.waiter;
  const Key& key = *waiter.key;
  const bool vouched = turn.now < turn.grace_until && HoldsForSure(key, waiter.command.owner, turn);
  if (vouched || step.kind == TakeKind::kProbe) {
    take.operation.emplace<operation::Probe>().vouched = vouched;
  }
  operation::Attempt& attempt = *take.attempt();
  attempt.queue = step.queue;
  attempt.place = step.place;
  if (waiter.command.waited_before > absl::ZeroDuration()) {
    attempt.waited = turn.now - waiter.command.came();
  }
  attempt.others_wait = key.queue()->waiters.size() > 1;
  attempt.refuse_reentry = waiter.command.reentry == Reentry::kRefuse;
  attempt.silent = waiter.of_set;
}

}  // namespace

void FillAcquire(const Step& step, uint64_t epoch, const Turn& turn, AcquireOp& take) {
  const Waiter& waiter = *step.take()->waiter;
  take.hold = step.ref;
  take.hold.epoch = epoch;
  FillOperation(*step.take(), turn, take);
  take.mode = waiter.command.mode;
  take.limit = waiter.command.limit;
  take.lease = waiter.lease;
  take.max_hold = waiter.max_hold;
  take.min_hold = waiter.command.min_hold;
  take.release_delay = turn.options.ReleaseDelayOf(waiter.key->name);
  take.note = waiter.command.note;
  take.op_id = step.op_id;
}

void FillRelease(const Step& step, uint64_t epoch, ReleaseOp& release) {
  release.hold = step.ref;
  release.hold.epoch = epoch;
  release.kind = KindOf(step);
  release.op_id = step.op_id;
  release.repeated = step.maybe_applied && step.hold == 0;
}

}  // namespace holdfast::engine
