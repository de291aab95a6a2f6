// SPDX-License-Identifier: Apache-2.0
#include "src/engine/holding/recent_ops.h"

#include <algorithm>

#include "src/base/limits.h"

namespace holdfast::engine {
namespace {

// Leaves room for the ops that only the store knows.
constexpr size_t kRecentOps = limits::kOpsPerHold / 2;

void AppendOp(const SharedText& op_id, const Hold& hold) {
  if (!Turn::IsOpOfCommand(op_id) || !hold.terms.is_there()) return;
  auto& ops = hold.terms->recent_ops;
  if (std::find(ops.begin(), ops.end(), op_id) != ops.end()) return;
  if (ops.size() == kRecentOps) ops.erase(ops.begin());
  ops.push_back(op_id);
}

}  // namespace

void NoteAcquireOp(const SharedText& op_id, const Granted& granted, Hold* hold) {
  if (!hold->session->resumable()) return;
  const bool count_was_lost = granted.hold_count < hold->count + (granted.replayed ? 0 : 1);
  if (count_was_lost) ClearRecentOps(*hold);
  if (Turn::IsOpOfCommand(op_id) || granted.hold_count > 1) hold->terms.Make();
  AppendOp(op_id, *hold);
}

void NoteReleaseOp(const SharedText& op_id, const Hold& hold) {
  if (hold.session->resumable()) AppendOp(op_id, hold);
}

void ClearRecentOps(const Hold& hold) {
  if (hold.terms.is_there()) hold.terms->recent_ops.clear();
}

}  // namespace holdfast::engine
