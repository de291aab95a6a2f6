// SPDX-License-Identifier: Apache-2.0
#include "src/store/table/op_memory.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "src/base/epoch.h"
#include "src/base/limits.h"

namespace holdfast::table {
namespace {

const OpOfAttempt* FindOther(const HoldRecord& hold, const SharedText& op_id) {
  for (const OpOfAttempt& op : hold.others_ops) {
    if (op.op_id == op_id) return &op;
  }
  return nullptr;
}

void ForgetOther(HoldRecord& hold, const SharedText& op_id) {
  std::erase_if(hold.others_ops, [&](const OpOfAttempt& op) { return op.op_id == op_id; });
}

bool IsShared(const HoldRecord& hold, const SharedText& op_id) {
  const OpOfAttempt* const other = FindOther(hold, op_id);
  return other != nullptr && other->attempt.empty();
}

// Shared ops go last: other attempts rely on them, and their first attempt may still send an undo.
void ForgetOldest(HoldRecord& hold) {
  auto oldest = std::find_if(hold.ops.begin(), hold.ops.end(),
                             [&](const SharedText& op_id) { return !IsShared(hold, op_id); });
  if (oldest == hold.ops.end()) oldest = hold.ops.begin();
  ForgetOther(hold, *oldest);
  hold.ops.erase(oldest);
}

}  // namespace

bool Remembers(const HoldRecord& hold, const SharedText& op_id) {
  return !op_id.empty() && std::find(hold.ops.begin(), hold.ops.end(), op_id) != hold.ops.end();
}

bool MayHaveForgotten(const HoldRecord& hold) { return hold.ops.size() >= limits::kOpsPerHold; }

void Remember(HoldRecord& hold, const SharedText& op_id, const SharedText& attempt) {
  if (op_id.empty()) return;
  hold.ops.push_back(op_id);
  if (hold.session.empty() && attempt != hold.hold_id) hold.others_ops.push_back({op_id, attempt});
  if (hold.ops.size() > limits::kOpsPerHold) ForgetOldest(hold);
}

void Forget(HoldRecord& hold, const SharedText& op_id) {
  ForgetOther(hold, op_id);
  std::find(hold.ops.begin(), hold.ops.end(), op_id)->clear();
}

bool BelongsTo(const HoldRecord& hold, const SharedText& op_id, const SharedText& attempt) {
  if (!hold.session.empty()) return true;
  if (IsShared(hold, op_id)) return false;
  const OpOfAttempt* const other = FindOther(hold, op_id);
  return attempt == hold.hold_id || (other != nullptr && attempt == other->attempt);
}

void Share(HoldRecord& hold, const SharedText& op_id) {
  ForgetOther(hold, op_id);
  hold.others_ops.push_back({op_id, ""});
}

void Revoke(HoldRecord& hold, LossReason reason) {
  if (hold.epoch == kFixedEpoch || RevocationOf(hold).has_value()) return;
  Remember(hold, absl::StrCat(kRevocationOp, static_cast<int>(reason)), hold.hold_id);
}

std::optional<LossReason> RevocationOf(const HoldRecord& hold) {
  if (hold.epoch == kFixedEpoch) return std::nullopt;
  for (const absl::string_view op : hold.ops) {
    if (op.size() == 2 && op[0] == kRevocationOp[0]) return static_cast<LossReason>(op[1] - '0');
  }
  return std::nullopt;
}

}  // namespace holdfast::table
