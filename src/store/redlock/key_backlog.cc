// SPDX-License-Identifier: Apache-2.0
#include "src/store/redlock/key_backlog.h"

#include <algorithm>
#include <type_traits>
#include <variant>

#include "src/base/lock_modes.h"

namespace holdfast::redlock {

bool KeyBacklog::Admits(const Op& op) const {
  if (waiting_.empty()) return MayStart(op);
  // Only a renewal passes waiting requests, because it changes none of their results.
  const auto* renewal = std::get_if<RenewOp>(&op);
  if (renewal == nullptr || !MayStart(op)) return false;
  const auto concerns_hold = [&](const auto& earlier) {
    if constexpr (requires { earlier.hold.owner; }) {
      return earlier.hold.owner == renewal->hold.owner;
    } else {
      return std::is_same_v<decltype(earlier), const ForceOp&>;
    }
  };
  return std::ranges::none_of(
      waiting_, [&](const StoreRequest& earlier) { return std::visit(concerns_hold, earlier.op); });
}

std::optional<StoreRequest> KeyBacklog::TakeNext() {
  if (waiting_.empty() || !MayStart(waiting_.front().op)) return std::nullopt;
  std::optional<StoreRequest> next = std::move(waiting_.front());
  waiting_.pop_front();
  return next;
}

bool KeyBacklog::MayStart(const Op& op) const {
  if (undecided_.empty()) return true;
  if (const auto* renew = std::get_if<RenewOp>(&op)) return !HasUndecided(renew->hold.owner);
  if (const auto* release = std::get_if<ReleaseOp>(&op)) return !HasUndecided(release->hold.owner);
  const auto* acquire = std::get_if<AcquireOp>(&op);
  if (acquire == nullptr || acquire->attempt() == nullptr || HasUndecided(acquire->hold.owner)) {
    return false;
  }
  const bool may_be_first_reader =
      acquire->is<operation::Acquire>() && acquire->mode == Mode::kShared && reader_.empty();
  return !may_be_first_reader && std::ranges::all_of(undecided_, &Undecided::is_attempt);
}

bool KeyBacklog::HasUndecided(const SharedText& owner) const {
  return std::ranges::any_of(undecided_, [&](const Undecided& one) { return one.owner == owner; });
}

void KeyBacklog::OnBegun(const AcquireOp& op) {
  if (!HasUndecided(op.hold.owner)) undecided_.push_back({op.hold.owner, op.attempt() != nullptr});
}

void KeyBacklog::OnDecided(const AcquireOp& op, const Result& result) {
  std::erase_if(undecided_, [&](const Undecided& one) { return one.owner == op.hold.owner; });
  if (!op.is<operation::Acquire>() || op.mode != Mode::kShared) return;
  const auto* granted = std::get_if<Granted>(&result);
  reader_ = granted != nullptr && granted->mode == Mode::kShared ? op.hold.owner : SharedText();
}

void KeyBacklog::OnRelease(const SharedText& owner) {
  if (owner == reader_) reader_ = {};
}

}  // namespace holdfast::redlock
