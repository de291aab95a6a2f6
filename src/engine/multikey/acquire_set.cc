// SPDX-License-Identifier: Apache-2.0
#include "src/engine/multikey/acquire_set.h"

#include <utility>

#include "src/base/status.h"

namespace holdfast::engine {

absl::Status AcquireSet::TooSlow() {
  return Fail(Reason::kStoreUnreachable, "",
              "the store was too slow to grant all keys together; any grant will be undone");
}

void AcquireSet::Begin(AcquireAll asked) {
  command = std::move(asked);
  received = command.head.received;
  deadline = received + command.wait;
  members.resize(command.keys.size());
  for (size_t i = 0; i < members.size(); ++i) members[i].asked = i;
  std::sort(members.begin(), members.end(), [this](const SetMember& a, const SetMember& b) {
    return command.keys[a.asked].key < command.keys[b.asked].key;
  });
}

NoneGranted AcquireSet::RefusalFor(size_t asked, const NotAcquired& why) const {
  NoneGranted none{{command.ns, command.keys[asked].key}, why};
  if (why.reason != NotAcquiredReason::kDeadlock) {
    none.why.reason = waits() ? NotAcquiredReason::kWaitExpired : NotAcquiredReason::kBusy;
  }
  return none;
}

AllGranted AcquireSet::ResponseTo(const Caller& caller, AllGranted all) const {
  for (Grant& grant : all.grants) {
    const BootTime sent = SentOf(grant);
    grant = ResponseFor(caller, std::move(grant), sent);
  }
  return all;
}

void AcquireSet::CutToMaxHold(absl::Duration max_hold, Grant* grant) {
  if (!grant->max_hold_remaining.has_value()) return;
  grant->max_hold_remaining = std::min(*grant->max_hold_remaining, max_hold);
  grant->lease = std::min(grant->lease, *grant->max_hold_remaining);
}

}  // namespace holdfast::engine
