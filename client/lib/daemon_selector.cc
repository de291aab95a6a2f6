// SPDX-License-Identifier: Apache-2.0
#include "client/lib/daemon_selector.h"

#include <utility>

namespace holdfast::client {

void DaemonSelector::OnEnded(bool worked, bool same_address, BootTime now) {
  current_ = 0;
  same_address_ = same_address;
  if (worked) backoff_.Reset();
  next_dial_ = worked ? now : now + backoff_.Next();
}

void DaemonSelector::Drop(bool worked, BootTime now) {
  if (current_ == 0) return;
  effects_.emplace_back(DropStream{current_});
  OnEnded(worked, /*same_address=*/false, now);
}

void DaemonSelector::Tick(BootTime now) {
  if (now < next_tick()) return;
  if (!same_address_) ++turn_;
  current_ = ++last_stream_;
  effects_.emplace_back(ConnectStream{
      current_, {.failures = failures_++, .same_address = same_address_, .turn = turn_}});
}

}  // namespace holdfast::client
