// SPDX-License-Identifier: Apache-2.0
#include "src/engine/multikey/member_waiter.h"

#include <algorithm>

#include "src/base/limits.h"
#include "src/engine/api/member_command.h"

namespace holdfast::engine {

std::unique_ptr<Waiter> WaiterFor(const AcquireSet& set, size_t member, BootTime now) {
  const size_t asked = set.members[member].asked;
  const bool some = set.holds_some();
  const bool may_wait = set.waits() && !set.at_once && (!some || set.MayWaitFor(member));
  auto waiter = std::make_unique<Waiter>();
  waiter->command = MemberCommand(set.command, asked);
  waiter->deadline = some ? std::min(set.deadline, set.partial_until) : set.deadline;
  waiter->command.wait = may_wait ? waiter->deadline - now : absl::ZeroDuration();
  waiter->command.feed = absl::ZeroDuration();  // begins when the set is complete
  waiter->command.command_id.clear();
  // Both shall count from the complete set; what is told says so.
  if (set.command.min_hold > absl::ZeroDuration()) waiter->command.min_hold += limits::kSetSlack;
  waiter->max_hold = set.max_hold + limits::kSetSlack;
  waiter->lease = set.lease;
  waiter->session = set.session;
  waiter->of_set = true;
  waiter->set_holds_some = some;
  waiter->owner_is_new = set.owner_is_new;
  waiter->replay_only = set.replay_only;
  waiter->known_forgotten = set.known_forgotten;
  if (!set.replayed_holds.empty()) waiter->replayed_hold = set.replayed_holds[asked];
  waiter->op_id = set.op_id;
  waiter->callers = {Caller{{kSetChannel, set.members[member].request}, set.received}};
  return waiter;
}

}  // namespace holdfast::engine
