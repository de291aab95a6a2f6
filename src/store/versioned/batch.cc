// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/batch.h"

#include <algorithm>
#include <type_traits>
#include <utility>
#include <variant>

#include "absl/container/flat_hash_set.h"
#include "src/base/limits.h"
#include "src/store/table/record_rules.h"
#include "src/store/versioned/batch_tokens.h"

namespace holdfast::versioned {
namespace {

// The table drops the queue entries of daemons without a heartbeat, so the live ones get one.
void RestoreWaitQueue(const KeyName& name, const KeyState& state, const BatchContext& context,
                      table::KeyLines& lines) {
  for (const auto& waiter : state.line) {
    if (context.is_alive(waiter)) lines.Beat(waiter.place.daemon, context.now);
  }
  for (const SharedText& daemon : state.passed_over) lines.PassOver(daemon);
  lines.Restore(name, state.line);
}

std::vector<SharedText> PassedOver(const table::KeyLines& lines,
                                   const table::KeyLines::Line& line) {
  std::vector<SharedText> daemons;
  for (const auto& waiter : line) {
    const SharedText& daemon = waiter.place.daemon;
    if (!lines.IsPassedOver(daemon)) continue;
    if (std::find(daemons.begin(), daemons.end(), daemon) == daemons.end()) {
      daemons.push_back(daemon);
    }
  }
  return daemons;
}

void SetTokens(std::vector<HolderState>& holders, int64_t revision) {
  for (HolderState& holder : holders) holder.token = TokenOf(holder.token, revision);
}

// Turns an upper bound into a moment of this daemon's own. Any other value gets a new tag when the
// record is written, and then no daemon sees it pass earlier.
ExactTime Adopt(BootTime time, const Moments& moments) {
  while (IsUpperBound(moments, time)) time = time - absl::Nanoseconds(1);
  return {time};
}

// The lease that may be promised for a hold that was just granted or renewed.
absl::Duration PromiseLease(table::LockTable& table, const KeyName& name, const SharedText& hold_id,
                            const BatchContext& context) {
  table::KeyRecord record = *table.Find(name);
  size_t index = 0;
  while (record.holds[index].hold_id != hold_id) ++index;
  table::HoldRecord& hold = record.holds.Change(index);
  // Adopting lengthens a hold by the uncertainty of the bound. The max hold limits how often.
  if (hold.max_hold_end <= context.now) return absl::ZeroDuration();
  const ExactTime deadline = Adopt(hold.deadline, context.moments);
  hold.deadline = deadline.time;
  // The engine reads a max hold that comes nearer as a forced release, so a session's must be
  // exact.
  if (!hold.session.empty()) hold.max_hold_end = Adopt(hold.max_hold_end, context.moments).time;
  table.Restore(name, std::move(record));
  return deadline.time - context.now;
}

// The lock table computes with upper bounds, but its responses are read as lower bounds.
void BoundPromise(table::LockTable& table, const StoreRequest& request, const BatchContext& context,
                  StoreReply& reply) {
  if (auto* granted = std::get_if<Granted>(&reply.result)) {
    const HoldRef& hold = std::get<AcquireOp>(request.op).hold;
    granted->lease_remaining = PromiseLease(table, hold.name, granted->hold_id, context);
  } else if (auto* renewed = std::get_if<Renewed>(&reply.result)) {
    const HoldRef& hold = std::get<RenewOp>(request.op).hold;
    renewed->lease_remaining = PromiseLease(table, hold.name, hold.hold_id, context);
  }
}

// Data from before a loss may show a hold that has been released since, and whose key has had other
// owners. So in a grace period a stored hold is granted again or renewed only if it is known to be
// valid. No daemon knows that of a sessionless hold, which any daemon may have released.
bool MayReviveStaleHold(const table::LockTable& table, const StoreRequest& request,
                        const BatchContext& context) {
  if (context.now >= context.grace_until) return false;
  if (const auto* renew = std::get_if<RenewOp>(&request.op)) {
    return renew->hold.session.empty() &&
           table::CountOf(table.Find(renew->hold.name), renew->hold.owner) > 0;
  }
  const auto* acquire = std::get_if<AcquireOp>(&request.op);
  return acquire != nullptr && !acquire->passes_grace() &&
         table::CountOf(table.Find(acquire->hold.name), acquire->hold.owner) > 0;
}

// Reclaims can overfill a semaphore with a permit that was released at another daemon, and a silent
// session keeps it beyond the grace period. So only a permit's own session may then reenter it.
bool MayReenterSurplusPermit(const table::KeyRecord* record, const AcquireOp& op, BootTime now) {
  if (op.attempt() == nullptr || op.own_limit || table::CountOf(record, op.hold.owner) == 0 ||
      !RulesOf(record->mode).limited || !table::CanReenterAs(*record, op)) {
    return false;
  }
  absl::flat_hash_set<absl::string_view> owners;
  for (const table::HoldRecord& hold : record->holds) {
    const bool is_own = hold.owner == op.hold.owner && hold.session == op.hold.session;
    if (is_own && !hold.session.empty()) return false;
    if (hold.deadline > now) owners.insert(hold.owner);
  }
  return owners.size() > record->limit;
}

// A distant waiter gets a permit only if it stays free for a round trip, so try-acquires must leave
// it too. They pass over no daemon, so they yield only to one that is known to be alive.
bool MustLeavePermit(table::LockTable& table, const StoreRequest& request,
                     const BatchContext& context) {
  const auto* const op = std::get_if<AcquireOp>(&request.op);
  if (!context.reads_heartbeats || op == nullptr || !RulesOf(op->mode).limited || op->own_limit ||
      !op->is<operation::Acquire>() || !op->attempt()->place.daemon.empty() ||
      context.now < context.grace_until || !table::IsHeld(table.Find(op->hold.name))) {
    return false;
  }
  const table::QueueEntry* const first = table.lines().FirstEntry(op->hold.name, context.now);
  return first != nullptr && first->place.daemon != context.daemon &&
         context.now - first->since >= limits::kBargingPatience;
}

StoreReply ApplyOne(table::LockTable& table, const QueuedRequest& queued,
                    const BatchContext& context) {
  if (MayReviveStaleHold(table, queued.request, context)) {
    return {queued.request.id, InGrace{context.grace_until - context.now}};
  }
  const auto* const acquire = std::get_if<AcquireOp>(&queued.request.op);
  if (context.roster.unconfirmed_until != BootTime() && acquire != nullptr &&
      !acquire->is<operation::TakeOver>() && !acquire->is<operation::Reclaim>()) {
    return {queued.request.id, InGrace{context.roster.UnconfirmedFor(context.now)}};
  }
  if (acquire != nullptr && acquire->mode == Mode::kPermit) {
    const table::KeyRecord* const record = table.Find(acquire->hold.name);
    if (MayReenterSurplusPermit(record, *acquire, context.now))
      return {queued.request.id, table::BusyOf(*record, acquire->mode, context.now)};
  }
  if (!MustLeavePermit(table, queued.request, context)) {
    return table.Apply(queued.request, context.now, queued.followed);
  }
  StoreRequest probe = queued.request;  // it may still be a re-entry or a retry
  AcquireOp& op = std::get<AcquireOp>(probe.op);
  op.operation = operation::Probe{*op.attempt()};
  return table.Apply(probe, context.now);
}

// Gives the distant daemons that the batch has handed the key to their longer time to claim it.
void ExtendClaims(const KeyState& before, BootTime now, BatchResult& result) {
  for (const auto& [daemon, time] : before.claim_times) {
    std::optional<table::KeyRecord>& record = result.state.record;
    if (record.has_value() && record->reserved == daemon &&
        record->kept_until == now + limits::kClaimTime) {
      record->kept_until = now + time;
    }
    for (StoreReply& reply : result.replies) {
      auto* const released = std::get_if<Released>(&reply.result);
      if (released != nullptr && released->handed_to == daemon) released->kept_for = time;
      auto* const busy = std::get_if<Busy>(&reply.result);
      if (busy != nullptr && busy->handed_to == daemon && busy->free_in == limits::kClaimTime)
        busy->free_in = time;
    }
    for (const table::QueueEntry& waiter : result.state.line) {
      if (waiter.place.daemon == daemon) result.state.claim_times[daemon] = time;
    }
  }
}

}  // namespace

absl::Duration RosterLimits::UnconfirmedFor(BootTime now) const {
  if (unconfirmed_until == BootTime()) return absl::ZeroDuration();
  return std::max(unconfirmed_until - now, absl::Seconds(1));
}

BatchResult ApplyBatch(const KeyName& name, const KeyState& before,
                       absl::Span<const QueuedRequest> requests, const BatchContext& context) {
  BatchTokens tokens;
  table::LockTable table(&tokens);
  table.SetGrace(context.grace_until);
  table.SetPinned(context.pinned_for);
  table.SetProtected(TokenOf(1, context.roster.protected_revision), context.roster.protected_until);
  if (context.wrong_type) table.MarkWrongType(name);
  table.Restore(name, before.record);
  RestoreWaitQueue(name, before, context, table.lines());
  if (context.watched) table.news().Open();

  BatchResult result;
  for (const QueuedRequest& queued : requests) {
    if (const auto* publish = std::get_if<TellOp>(&queued.request.op)) {
      table.news().Tell(publish->news);
      continue;
    }
    StoreReply reply = ApplyOne(table, queued, context);
    if (!context.moments.empty()) BoundPromise(table, queued.request, context, reply);
    if (queued.request.id != 0) result.replies.push_back(std::move(reply));
  }
  if (const table::KeyRecord* record = table.Find(name)) result.state.record = *record;
  result.state.line = table.lines().LineOf(name);
  result.state.passed_over = PassedOver(table.lines(), result.state.line);
  result.state.paused_until = before.paused_until;
  ExtendClaims(before, context.now, result);
  result.freed = table.TakeFreed();
  result.news = table.news().Take();
  result.new_tokens = tokens.any_used();
  return result;
}

void SetTokens(StoreReply& reply, int64_t revision) {
  std::visit(
      [&](auto& result) {
        using Result = std::decay_t<decltype(result)>;
        if constexpr (std::is_same_v<Result, Granted>) {
          result.token = TokenOf(result.token, revision);
        } else if constexpr (std::is_same_v<Result, KeyReport>) {
          result.token = TokenOf(result.token, revision);
          SetTokens(result.holders, revision);
        } else if constexpr (std::is_same_v<Result, Busy> || std::is_same_v<Result, Forced>) {
          SetTokens(result.holders, revision);
        }
      },
      reply.result);
}

}  // namespace holdfast::versioned
