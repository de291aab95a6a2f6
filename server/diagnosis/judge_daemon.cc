// SPDX-License-Identifier: Apache-2.0
#include "server/diagnosis/judge_daemon.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "src/base/durations.h"
#include "src/base/version.h"

namespace holdfast::server {
namespace {

using absl::StrCat;
using engine::HistoryEvent;

constexpr int kFlappingOutages = 3;
constexpr absl::Duration kTimeToResume = absl::Seconds(20);

void JudgeStoreState(const LoopSnapshot& snapshot, const Check& check) {
  if (!snapshot.status.store_up) {
    return check.Fail(StrCat("unreachable: ", snapshot.store_error),
                      "Nothing is granted, and held locks are lost when their leases end.",
                      "Repair the store or correct --store. The daemon reconnects by itself.");
  }
  if (snapshot.store_silent) {
    return check.Fail("it does not respond",
                      "Nothing is granted, and held locks are lost when their leases end.",
                      "Check the store's load, and the network between it and this daemon.");
  }
  if (snapshot.store_refusing) {
    return check.Fail(StrCat("it refuses writes: ", snapshot.store_refusal), "Nothing is granted.",
                      "See the store's findings below, and the daemon's log.");
  }
  if (snapshot.in_grace()) {
    return check.Warn(StrCat("in a grace period for another ",
                             RoundedText(snapshot.status.grace_until - snapshot.at)),
                      "The store may have lost locks, or this daemon is not confirmed yet, so "
                      "nothing new is granted until then.",
                      "Wait, or run `holdfast end-grace` if no lock is in use. The daemon's log "
                      "names the cause.");
  }
  check.Ok("connected");
}

void JudgeRenewals(const LoopSnapshot& snapshot, const Check& check) {
  const engine::RenewalStats& renewals = snapshot.stats.renewals;
  const std::string message =
      StrCat(renewals.lateness.count(), " since the start, ", renewals.late, " of them late");
  if (renewals.late == 0) return check.Ok(message);
  const absl::Duration age = snapshot.at - renewals.last_late;
  const std::string dated = StrCat(message, ", the last ", RoundedText(age), " ago");
  if (age > kRecently) return check.Ok(dated);
  check.Warn(dated, "A late renewal comes after half of the lease. A later one loses the lock.",
             "Check the store's latency and the daemon's CPU limit, or use longer leases.");
}

void JudgeOutages(const LoopSnapshot& snapshot, const Check& check) {
  int outages = 0;
  const HistoryEvent* last = nullptr;
  bool was_up = true;
  for (const HistoryEvent& event : snapshot.incidents) {
    if (event.kind == HistoryEvent::Kind::kStoreUp) was_up = true;
    if (event.kind != HistoryEvent::Kind::kStoreDown) continue;
    if (!std::exchange(was_up, false) || snapshot.at - event.at > kRecently) continue;
    ++outages;
    last = &event;
  }
  if (last == nullptr) return check.Ok(StrCat("none in the last ", DurationText(kRecently)));
  const std::string message =
      StrCat(outages, " in the last ", DurationText(kRecently), "; ",
             RoundedText(snapshot.at - last->at), " ago: ", std::string(last->note));
  if (outages < kFlappingOutages) return check.Ok(message);
  check.Warn(message, "Grants pause in each outage, and a long one loses locks.",
             "Look for restarts, failovers or a proxy that closes connections.");
}

}  // namespace

std::string RoundedText(absl::Duration duration) {
  return DurationText(absl::Trunc(
      duration, duration < absl::Seconds(10) ? absl::Milliseconds(1) : absl::Seconds(1)));
}

void JudgeDaemon(const std::optional<LoopSnapshot>& snapshot, const std::string& store,
                 Findings* findings) {
  const Check daemon(findings, "daemon");
  const char* const more_cpu = "Give the daemon more CPU, or spread the clients over more daemons.";
  if (!snapshot.has_value()) {
    return daemon.Fail("the event loop does not respond", "No lock is granted or renewed.",
                       StrCat(more_cpu, " If it is idle, restart it."));
  }
  const engine::EngineStatus& status = snapshot->status;
  const std::string message = StrCat("holdfastd ", Version(), "; sessions: ", status.sessions,
                                     ", holds: ", status.holds, ", waiters: ", status.waiters);
  if (status.draining) {
    daemon.Warn(StrCat(message, "; draining"), "It accepts no new work and will exit.",
                "Connect clients to another daemon.");
  } else if (status.timers_are_late) {
    daemon.Warn(StrCat(message, "; overloaded"), "Renewals and timeouts run late.", more_cpu);
  } else {
    daemon.Ok(message);
  }
  JudgeStoreState(*snapshot, Check(findings, "store", store));
}

bool IsRecentLoss(const EngineLoop::Handover& handover) {
  return handover.age > kTimeToResume && handover.age < kRecently;
}

void JudgeHandovers(absl::Span<const EngineLoop::Handover> open, Findings* findings) {
  const Check check(findings, "not-resumed");
  const auto sessions = std::ranges::count_if(open, IsRecentLoss);
  if (sessions == 0) return check.Ok(StrCat("none in the last ", DurationText(kRecently)));
  check.Warn(
      StrCat("sessions that left a draining daemon with locks and reached no other: ", sessions),
      "Their holders lost the locks, and the keys stayed taken until the leases ended.",
      "Stop applications before their only daemon, or start its successor sooner.");
}

void JudgeActivity(const LoopSnapshot& snapshot, Findings* findings) {
  JudgeRenewals(snapshot, Check(findings, "renewals"));
  JudgeOutages(snapshot, Check(findings, "recent-outages"));
}

}  // namespace holdfast::server
