// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/node_state.h"

#include <algorithm>
#include <utility>

namespace holdfast::redis {

bool NodeHistory::IsSame(const ServerInfo& server) const {
  if (server.role != kPrimaryRole) return false;
  // Without replicas a server forgets its promotion after a while.
  if (!server.was_promoted()) return true;
  ServerInfo with_run_id = server;
  with_run_id.run_id = run_id_;
  return run_id_.empty() || with_run_id.NodeIncarnation() == incarnation_;
}

bool NodeHistory::MayHaveLostDataSince(BootTime time) const {
  const bool was_flushed = losses_.find_first_of("123456789") != std::string::npos;
  return started_by_ > time || promoted_ || was_flushed || versions_ > 1;
}

void NodeHistory::OnHandshake(const ServerInfo& server, BootTime now) {
  const bool same = !incarnation_.empty() && server.run_id == run_id_ && IsSame(server);
  hides_an_id_ = server.hides_an_id();
  if (!same || hides_an_id_) ++versions_;
  if (same) return;
  const bool restarted = seen_.has_value() && seen_->run_id != server.run_id;
  restarted_after_ = restarted ? std::optional(seen_->sent) : std::nullopt;
  misdates_restart_ = false;
  run_id_ = server.run_id;
  incarnation_ = server.NodeIncarnation();
  promoted_ = server.was_promoted();
  started_by_ = now - server.LeastAge();
  losses_.clear();
  info_calls_ = 0;
  reset_since_record_ = false;
  intact_since_ = now;
}

void NodeHistory::OnInfoCalls(uint64_t calls, BootTime now) {
  if (calls >= std::exchange(info_calls_, calls)) return;
  reset_since_record_ = true;
  reset_at_ = now;
}

void NodeHistory::OnRecord(absl::Duration intact_for, absl::Duration clock_step, std::string losses,
                           bool unregistered, BootTime now) {
  const bool was_reset = std::exchange(reset_since_record_, false);
  // A loss that is already known has its time, by this machine's clock.
  if (was_reset || losses != losses_) intact_for -= std::min(intact_for, clock_step);
  const BootTime since = now - intact_for;
  if (!losses_.empty() && losses != losses_) ++versions_;
  if (losses_.empty()) misdates_restart_ = since < restarted_after_;
  // Only an incarnation's first record can move the time back.
  const bool moves_back = losses_.empty() && !misdates_restart_;
  intact_since_ = std::max(unverified_at_, moves_back ? since : std::max(intact_since_, since));
  losses_ = std::move(losses);
  unregistered_ = unregistered;
}

}  // namespace holdfast::redis
