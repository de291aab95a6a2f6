// SPDX-License-Identifier: Apache-2.0
#include "server/diagnosis/judge_losses.h"

#include <algorithm>
#include <map>
#include <vector>

#include "absl/strings/str_cat.h"
#include "src/base/durations.h"

namespace holdfast::server {
namespace {

using absl::StrCat;
using engine::HistoryEvent;

// The times of two daemons' events come from two clocks.
constexpr absl::Duration kEventClockSkew = absl::Seconds(1);

// What to do about a loss; null if an operator or the client itself caused it.
const char* FixForLoss(LossReason reason) {
  switch (reason) {
    case LossReason::kLeaseExpired:
      return "Look for store outages or an overloaded daemon, or use a longer lease.";
    case LossReason::kMaxHold:
      return "Set a longer max hold, or find out why the work took so long.";
    case LossReason::kStoreLostIt:
      return "Unless it was force-released at another daemon, look for evictions, flushes or "
             "programs that delete keys in the store.";
    case LossReason::kFeedMissed:
      return "Find out where the holder stalled, or allow a longer progress heartbeat.";
    case LossReason::kSessionClosed:
      return "Unless an operator closed the session, look for pauses in the client or network.";
    case LossReason::kDrained:
      return "Raise --drain-limit, or upgrade the clients so that their sessions can move.";
    case LossReason::kForced:
    case LossReason::kTakenOver:
    case LossReason::kOtherStore:
      break;
  }
  return nullptr;
}

// `force-release --immediate` deletes the record, so the holder's daemon only finds it missing.
bool FollowsForceRelease(const HistoryEvent& loss, BootTime now,
                         const engine::KeyHistory& history) {
  if (loss.reason != LossReason::kStoreLostIt) return false;
  return std::ranges::any_of(history.events, [&](const HistoryEvent& force) {
    if (force.kind != HistoryEvent::Kind::kForceRelease || force.name != loss.name) return false;
    if (!force.hold_id.empty()) return force.hold_id == loss.hold_id;
    // A hold that began at about that time may be the successor of the one that was released.
    const absl::Duration age = history.now - force.at;
    const absl::Duration since_grant = (now - loss.granted) - age;
    const absl::Duration until_loss = age - (now - loss.at);
    return until_loss > -kEventClockSkew &&
           since_grant > std::clamp(until_loss, absl::ZeroDuration(), kEventClockSkew);
  });
}

}  // namespace

engine::KeyHistory IncidentsOf(const LoopSnapshot& snapshot) {
  engine::KeyHistory history{snapshot.at, snapshot.incidents};
  std::erase_if(history.events, [](const HistoryEvent& event) { return event.name.key.empty(); });
  if (history.events.size() >= LoopSnapshot::kMaxIncidents) {
    history.NoteGap(history.events.front().at, "only the latest events are counted");
  }
  return history;
}

void JudgeLosses(const engine::KeyHistory& history, const engine::KeyHistory& elsewhere,
                 const KeyLabel& label, const Check& check) {
  const BootTime now = history.now;
  std::map<LossReason, std::vector<const HistoryEvent*>> by_reason;
  for (const HistoryEvent& event : history.events) {
    if (event.kind != HistoryEvent::Kind::kLost || now - event.at > kRecently) continue;
    const bool forced =
        FollowsForceRelease(event, now, history) || FollowsForceRelease(event, now, elsewhere);
    by_reason[forced ? LossReason::kForced : event.reason].push_back(&event);
  }
  for (const auto& [reason, losses] : by_reason) {
    const HistoryEvent& last = *losses.back();
    std::string message = StrCat(
        losses.size(), " recorded as ", engine::kLossReasonNames[static_cast<size_t>(reason)],
        "; the last was ", label(last.name), ", ", RoundedText(now - last.at), " ago");
    if (last.client != nullptr) absl::StrAppend(&message, ", on ", last.client->host);
    if (const char* const fix = FixForLoss(reason)) {
      check.Warn(message, "The holder's work was interrupted, or continued without the lock.", fix);
    } else {
      check.Ok(message);
    }
  }
  if (!history.gap_cause.empty() && now - history.gap_end <= kRecently) {
    check.Skip(StrCat(by_reason.empty() ? "unknown: " : "there may be more: ", history.gap_cause),
               "See the logs of the daemons and their clients.");
  } else if (by_reason.empty()) {
    check.Ok(StrCat("none recorded in the last ", DurationText(kRecently)));
  }
}

}  // namespace holdfast::server
