// SPDX-License-Identifier: Apache-2.0
#include "src/engine/waiting/step_requests.h"

#include "src/engine/holding/reclaim.h"
#include "src/engine/records/key.h"
#include "src/engine/records/waiter.h"

namespace holdfast::engine {

void FillAcquire(const Step& step, uint64_t epoch, const Turn& turn, AcquireOp& take) {
  const TakeStep& attempt = *step.take();
  const TakeKind kind = attempt.kind;
  const Waiter& waiter = *attempt.waiter;
  const Key& key = *waiter.key;
  const size_t waiting = key.queue()->waiters.size();
  take.hold = step.ref;
  take.hold.epoch = epoch;
  take.mode = waiter.command.mode;
  take.limit = waiter.command.limit;
  take.refuse_reentry = waiter.command.reentry == Reentry::kRefuse;
  take.only_reentry = kind == TakeKind::kProbe;
  take.vouched = kind != TakeKind::kReplay && turn.now < turn.grace_until &&
                 HoldsForSure(key, waiter.command.owner, turn);
  take.only_reentry = take.only_reentry || take.vouched;
  take.vouched = take.vouched || waiter.is_brought;
  take.replay_only = kind == TakeKind::kReplay;
  take.will_wait = waiter.waits() || waiting > 1;
  take.others_wait = waiting > 1;
  take.untold = waiter.of_set;
  take.place = attempt.place;
  take.enters = attempt.enters;
  if (waiter.command.waited_before > absl::ZeroDuration()) {
    take.waited = turn.now - waiter.command.came();
  }
  take.leaves = attempt.leaves;
  take.lease = waiter.lease;
  take.max_hold = waiter.max_hold;
  take.min_hold = waiter.command.min_hold;
  take.release_delay = turn.options.ReleaseDelayOf(key.name);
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
