// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/step.h"

#include <algorithm>
#include <type_traits>
#include <utility>
#include <variant>

#include "src/store/table/record_rules.h"
#include "src/store/versioned/step_tokens.h"

namespace holdfast::versioned {
namespace {

// Whoever has its place here is heard of by that; the others' places go.
void RestoreLine(const KeyName& name, const KeyState& state, const StepView& view,
                 table::KeyLines& lines) {
  for (const auto& standing : state.line) {
    if (view.lives(standing)) lines.Beat(standing.place.daemon, view.now);
  }
  for (const SharedText& daemon : state.passed_over) lines.PassOver(daemon);
  lines.Restore(name, state.line);
}

std::vector<SharedText> PassedOver(const table::KeyLines& lines,
                                   const table::KeyLines::Line& line) {
  std::vector<SharedText> daemons;
  for (const auto& standing : line) {
    const SharedText& daemon = standing.place.daemon;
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
                            const StepView& view) {
  table::KeyRecord record = *table.Find(name);
  size_t place = 0;
  while (record.holds[place].hold_id != hold_id) ++place;
  table::HoldRecord& hold = record.holds.Change(place);
  // Adopting lengthens a hold by the uncertainty of the bound. The max hold limits how often.
  if (hold.max_hold_end <= view.now) return absl::ZeroDuration();
  const ExactTime deadline = Adopt(hold.deadline, view.moments);
  hold.deadline = deadline.time;
  // The engine reads a max hold that comes nearer as a forced release, so a session's must be
  // exact.
  if (!hold.session.empty()) hold.max_hold_end = Adopt(hold.max_hold_end, view.moments).time;
  table.Restore(name, std::move(record));
  return deadline.time - view.now;
}

// The lock table computes with upper bounds, but its responses are read as lower bounds.
void BackPromise(table::LockTable& table, const StoreRequest& request, const StepView& view,
                 StoreReply& reply) {
  if (auto* granted = std::get_if<Granted>(&reply.result)) {
    const HoldRef& hold = std::get<AcquireOp>(request.op).hold;
    granted->lease_remaining = PromiseLease(table, hold.name, granted->hold_id, view);
  } else if (auto* renewed = std::get_if<Renewed>(&reply.result)) {
    const HoldRef& hold = std::get<RenewOp>(request.op).hold;
    renewed->lease_remaining = PromiseLease(table, hold.name, hold.hold_id, view);
  }
}

// Data from before a loss may show a hold that has been released since, and whose key has had other
// owners. So in a grace period a stored hold is granted again or renewed only if it is known to be
// valid. No daemon knows that of a sessionless hold, which any daemon may have released.
bool MayReviveStaleHold(const table::LockTable& table, const StoreRequest& request,
                        const StepView& view) {
  if (view.now >= view.grace_until) return false;
  if (const auto* renew = std::get_if<RenewOp>(&request.op)) {
    return renew->hold.session.empty() &&
           table::CountOf(table.Find(renew->hold.name), renew->hold.owner) > 0;
  }
  const auto* acquire = std::get_if<AcquireOp>(&request.op);
  return acquire != nullptr && !acquire->passes_grace() &&
         table::CountOf(table.Find(acquire->hold.name), acquire->hold.owner) > 0;
}

}  // namespace

Step CarryOut(const KeyName& name, const KeyState& before, absl::Span<const Asked> requests,
              const StepView& view) {
  StepTokens tokens;
  table::LockTable table(&tokens);
  table.SetGrace(view.grace_until);
  table.SetPinned(view.pinned_for);
  if (view.no_lock) table.LeaveAlone(name);
  table.Restore(name, before.record);
  RestoreLine(name, before, view, table.lines());
  if (view.told) table.news().Open();

  Step step;
  for (const Asked& asked : requests) {
    if (const auto* tell = std::get_if<TellOp>(&asked.request.op)) {
      table.news().Tell(tell->news);
      continue;
    }
    StoreReply reply = MayReviveStaleHold(table, asked.request, view)
                           ? StoreReply{asked.request.id, InGrace{view.grace_until - view.now}}
                           : table.Apply(asked.request, view.now, asked.followed);
    if (!view.moments.empty()) BackPromise(table, asked.request, view, reply);
    if (asked.request.id != 0) step.replies.push_back(std::move(reply));
  }
  if (const table::KeyRecord* record = table.Find(name)) step.state.record = *record;
  step.state.line = table.lines().LineOf(name);
  step.state.passed_over = PassedOver(table.lines(), step.state.line);
  step.freed = table.TakeFreed();
  step.news = table.news().Take();
  step.new_tokens = tokens.any_used();
  return step;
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
