// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/queue_checks.h"

#include <algorithm>
#include <variant>

namespace holdfast::sim {

void QueueChecks::OnAcquire(const engine::Acquire& acquire, bool resumed) {
  const bool is_repeated =
      !acquire.command_id.empty() && !commands_.emplace(acquire.owner, acquire.command_id).second;
  if (is_repeated || acquire.waited_before > absl::ZeroDuration()) return;
  const engine::ReplyTo to = acquire.head.reply_to;
  pending_[{to.channel, to.request_id}] = {
      .name = acquire.name,
      .owner = std::string(acquire.owner),
      .since = ++now_,
      .waits = acquire.wait > absl::ZeroDuration(),
      .is_fresh = acquire.new_owner || (acquire.owner_is_derived && !resumed)};
}

void QueueChecks::OnChannelClosed(uint64_t channel) {
  pending_.erase(pending_.lower_bound({channel, 0}), pending_.lower_bound({channel + 1, 0}));
}

void QueueChecks::OnRequest(const StoreRequest& request) {
  const auto* const op = std::get_if<AcquireOp>(&request.op);
  if (op == nullptr || op->attempt() == nullptr) return;
  if (std::ranges::any_of(attempts_,
                          [&](const auto& other) { return other.second.name == op->hold.name; })) {
    checker_.Count("attempts that travel together");
  }
  attempts_[request.id] = {op->hold.name, std::string(op->hold.owner), ++now_};
}

void QueueChecks::OnReply(const StoreReply& reply) {
  if (std::holds_alternative<StoreFailure>(reply.result)) failed_at_ = ++now_;
  const auto attempt = attempts_.extract(reply.id);
  if (attempt.empty() || !std::holds_alternative<Busy>(reply.result)) return;
  const auto& [name, owner, sent] = attempt.mapped();
  for (const std::string& who : {owner, std::string()}) {
    uint64_t& latest = refused_[{name, who}];
    latest = std::max(latest, sent);
  }
}

void QueueChecks::OnEvent(const engine::Event& event) {
  if (std::holds_alternative<engine::EndStream>(event.body)) return OnChannelClosed(event.channel);
  const auto* const reply = std::get_if<engine::Reply>(&event.body);
  if (reply == nullptr) return;
  const auto acquire = pending_.extract({event.channel, reply->request_id});
  if (acquire.empty()) return;
  if (const auto* grant = std::get_if<engine::Grant>(&reply->result)) {
    CheckOrder(acquire.mapped(), *grant);
  } else if (std::holds_alternative<engine::NotAcquired>(reply->result)) {
    CheckBusy(acquire.mapped());
  }
}

void QueueChecks::CheckBusy(const Pending& acquire) {
  // One without an owner is refused at once behind a waiter.
  if (acquire.waits || acquire.owner.empty()) return;
  if (refused_[{acquire.name, acquire.owner}] > acquire.since) return;
  if (!acquire.is_fresh) {
    checker_.Fail("a try of ", acquire.owner, ", which may hold the key, got another's refusal");
  } else if (refused_[{acquire.name, ""}] < acquire.since) {
    checker_.Fail("a try of ", acquire.owner, " got a refusal from before its arrival");
  }
  checker_.Count("tries that share a refusal");
}

void QueueChecks::CheckOrder(const Pending& acquire, const engine::Grant& grant) {
  // A grant whose first response was lost is delivered when it is repeated.
  const bool is_new = grant.new_hold && grant.hold_count == 1 && failed_at_ < acquire.since;
  if (!checks_order_ || !is_new) return;
  for (const auto& [to, other] : pending_) {
    if (other.name == acquire.name && other.waits && other.since < acquire.since) {
      return checker_.Fail(grant.hold_id, " overtakes request ", to.second, " of channel ",
                           to.first);
    }
  }
}

}  // namespace holdfast::sim
