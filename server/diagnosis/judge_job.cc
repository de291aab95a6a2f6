// SPDX-License-Identifier: Apache-2.0
#include "server/diagnosis/judge_job.h"

#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "holdfast/v1/types.pb.h"
#include "server/diagnosis/judge_daemon.h"
#include "src/base/status.h"
#include "src/engine/api/hold_id.h"
#include "src/engine/api/stored_note.h"
#include "src/engine/telemetry/stats.h"

namespace holdfast::server {
namespace {

using absl::StrCat;
using engine::HistoryEvent;

// Null if there is none.
template <typename Predicate>
const HistoryEvent* LatestEvent(const engine::KeyHistory& history, Predicate matches) {
  const auto found = std::find_if(history.events.rbegin(), history.events.rend(), matches);
  return found == history.events.rend() ? nullptr : &*found;
}

// Whether the event's hold is a job's, and did not join another hold of its owner, as that of a
// nested run does.
bool IsOfOuterRun(const HistoryEvent& event, const engine::KeyHistory& history) {
  if (!engine::IsJobHold(event.hold_id)) return false;
  if (event.owner.empty()) return true;  // from the store, which has no nested runs
  const std::string fingerprint = OwnerFingerprint(event.owner);
  std::vector<SharedText> open;
  for (const HistoryEvent& earlier : history.events) {
    if (earlier.hold_id == event.hold_id) break;
    const bool same_owner = earlier.owner == event.owner || earlier.fingerprint == fingerprint;
    if (earlier.kind != HistoryEvent::Kind::kGranted) {
      std::erase(open, earlier.hold_id);
    } else if (same_owner && earlier.token == event.token) {
      open.push_back(earlier.hold_id);
    }
  }
  return open.empty();
}

// "2h ago on host-a (alice@host-a pid 7 report)".
std::string WhenAndWhere(const HistoryEvent& event, BootTime now) {
  std::string text = StrCat(RoundedText(now - event.at), " ago");
  if (event.client != nullptr && !event.client->host.empty()) {
    absl::StrAppend(&text, " on ", event.client->host);
  }
  const absl::string_view note = engine::SplitNote(event.note).note;
  return note.empty() ? text : StrCat(text, " (", note, ")");
}

std::string HowRunEnded(const HistoryEvent& start, const engine::InspectAnswer& state) {
  const bool is_held =
      std::ranges::count(state.report.holders, start.hold_id, &HolderState::hold_id) > 0;
  const HistoryEvent* const end = LatestEvent(*state.history, [&](const HistoryEvent& event) {
    return event.hold_id == start.hold_id &&
           (event.kind == HistoryEvent::Kind::kReleased || event.kind == HistoryEvent::Kind::kLost);
  });
  if (end == nullptr) return is_held ? "still holds the lock" : "has no recorded end";
  const std::string after =
      StrCat(" after ", RoundedText(std::max(end->at - start.at, absl::ZeroDuration())));
  if (end->kind == HistoryEvent::Kind::kLost) {
    return StrCat("lost the lock (", engine::kLossReasonNames[static_cast<size_t>(end->reason)],
                  ")", after);
  }
  return end->exit_code.has_value() ? StrCat("exited with ", *end->exit_code, after)
                                    : StrCat("released the lock", after);
}

std::string WhyRefused(const HistoryEvent& refusal) {
  if (refusal.not_acquired == 0) return absl::AsciiStrToLower(ReasonName(refusal.error));
  const std::string name =
      v1::NotAcquiredReason_Name(static_cast<v1::NotAcquiredReason>(refusal.not_acquired));
  return absl::AsciiStrToLower(absl::StripPrefix(name, "NOT_ACQUIRED_REASON_"));
}

}  // namespace

void JudgeJob(const engine::InspectAnswer& state, const Check& check) {
  if (state.history == nullptr) return;
  const engine::KeyHistory& history = *state.history;
  const HistoryEvent* const start = LatestEvent(history, [&](const HistoryEvent& event) {
    return event.kind == HistoryEvent::Kind::kGranted && IsOfOuterRun(event, history);
  });
  const HistoryEvent* const success = LatestEvent(history, [&](const HistoryEvent& event) {
    return event.kind == HistoryEvent::Kind::kReleased && event.exit_code.value_or(0) == 0 &&
           IsOfOuterRun(event, history);
  });
  const HistoryEvent* const refusal = LatestEvent(history, [](const HistoryEvent& event) {
    return event.kind == HistoryEvent::Kind::kRefused;
  });
  if (start != nullptr) {
    check.Ok(StrCat("the last run started ", WhenAndWhere(*start, history.now), ", and ",
                    HowRunEnded(*start, state)));
  }
  if (success == nullptr) {
    if (start != nullptr || refusal != nullptr) check.Ok("no success is recorded");
  } else if (start == nullptr || success->hold_id != start->hold_id) {
    check.Ok(StrCat("the last success was ", WhenAndWhere(*success, history.now)));
  }
  if (refusal != nullptr) {
    check.Ok(StrCat("the last refusal was ", WhenAndWhere(*refusal, history.now), ": ",
                    WhyRefused(*refusal)));
  }
}

}  // namespace holdfast::server
