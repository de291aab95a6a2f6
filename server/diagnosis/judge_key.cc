// SPDX-License-Identifier: Apache-2.0
#include "server/diagnosis/judge_key.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "server/codec/blockers.h"
#include "server/diagnosis/judge_job.h"
#include "server/diagnosis/judge_losses.h"
#include "src/base/status.h"
#include "src/engine/api/stored_note.h"
#include "src/engine/telemetry/stats.h"

namespace holdfast::server {
namespace {

using absl::StrAppend;
using absl::StrCat;

constexpr size_t kHoldersShown = 4;

// "billing on pod-7, pid 12, identity alice, daemon k3fa6zq2 on pod-7".
std::string ClientLabel(const engine::ClientInfo& client) {
  std::string text = StrCat(client.name.empty() ? "a client" : client.name, " on ", client.host);
  if (client.pid != 0) StrAppend(&text, ", pid ", client.pid);
  if (client.principal != engine::kAnonymous) StrAppend(&text, ", identity ", client.principal);
  return StrCat(text, ", daemon ", client.daemon_id, " on ", client.daemon_host);
}

// `client` may be null.
void JudgeHolder(const HolderState& holder, const engine::ClientInfo* client, const Check& check) {
  std::string message =
      holder.foreign ? "held by another lock library" : "held by " + OwnerFingerprint(holder.owner);
  if (const absl::string_view note = engine::SplitNote(holder.note).note; !note.empty()) {
    StrAppend(&message, " (", note, ")");
  }
  if (const absl::string_view trace = engine::SplitNote(holder.note).traceparent; !trace.empty()) {
    StrAppend(&message, " in trace ", trace);
  }
  if (holder.held_for != absl::InfiniteDuration()) {
    StrAppend(&message, " for ", RoundedText(holder.held_for));
  }
  StrAppend(&message, ", count ", holder.count);
  if (holder.expires_in == absl::InfiniteDuration()) {
    return check.Fail(StrCat(message, ", no expiry"), "If its holder has died, it stays locked.",
                      "Once it has stopped, run `holdfast force-release KEY --immediate`.");
  }
  StrAppend(&message, ", expires in ", RoundedText(holder.expires_in));
  if (holder.max_hold_remaining != absl::InfiniteDuration()) {
    StrAppend(&message, ", max hold in ", RoundedText(holder.max_hold_remaining));
  }
  if (holder.min_hold_remaining > absl::ZeroDuration()) {
    StrAppend(&message, ", minimum hold for ", RoundedText(holder.min_hold_remaining));
  }
  if (!holder.foreign && holder.session.empty()) StrAppend(&message, ", sessionless");
  if (client != nullptr) StrAppend(&message, "; ", ClientLabel(*client));
  if (holder.max_hold_remaining <= holder.expires_in) {
    return check.Ok(StrCat(message, "; no longer renewed (max hold or force-release)"));
  }
  if (holder.session.empty()) return check.Ok(message);
  if (client == nullptr) return check.Ok(StrCat(message, "; in a session at an unknown daemon"));
  if (!client->daemon_gone) return check.Ok(StrCat(message, "; renewed by its session"));
  check.Warn(StrCat(message, "; that daemon is gone"),
             "Unless the session resumes at another daemon, the lock stays taken until it expires.",
             "Wait. If its remaining time only falls and the holder has stopped, you can run "
             "`holdfast force-release KEY --immediate`.");
}

void JudgeBlockers(const engine::InspectAnswer& state, const Check& check) {
  const std::vector<v1::Blocker> blockers = BlockersOf(state);
  if (blockers.empty() && state.report.holders.empty()) return check.Ok("free");
  for (const v1::Blocker& blocker : blockers) {
    if (blocker.kind() == v1::BLOCKER_KIND_PINNED && state.report.holders.empty()) {
      check.Warn(blocker.message(), "The key has no holder, and gets none until then.",
                 "Find it in pg_stat_activity, and set idle_in_transaction_session_timeout.");
    } else {
      check.Ok(blocker.message());
    }
  }
}

void JudgeWaiters(const engine::InspectAnswer& state, const Check& check) {
  if (state.queue_length == 0) return check.Ok("none");
  const auto oldest =
      std::ranges::max_element(state.waiters, {}, &engine::WaiterInLine::waiting_for);
  const absl::Duration longest =
      oldest == state.waiters.end() ? absl::ZeroDuration() : oldest->waiting_for;
  std::string message = StrCat(state.queue_length, " waiting");
  if (longest > absl::ZeroDuration()) {
    StrAppend(&message, ", one for ", RoundedText(longest));
    if (oldest->client != nullptr) StrAppend(&message, ": ", ClientLabel(*oldest->client));
  }
  if (longest <= kLongWait) return check.Ok(message);
  check.Warn(message, "Unless it is a standby for a leader, its work is delayed.",
             "Check whether the holder makes progress. `holdfast force-release` stops it.");
}

// Returns whether the key's history has a recent hold whose daemon died.
bool JudgeCrashes(const engine::KeyHistory& history, const Check& check) {
  bool found = false;
  for (const engine::HistoryEvent& event : history.events) {
    const absl::Duration age = history.now - event.at;
    if (event.client == nullptr || !event.client->daemon_gone || age > kRecently) continue;
    found = true;
    check.Warn(StrCat("held by ", ClientLabel(*event.client), " when that daemon died, about ",
                      RoundedText(age), " ago"),
               "Unless it released the lock or resumed elsewhere, its work was interrupted.",
               "Look for a crash, an OOM kill or a network fault at that daemon.");
  }
  return found;
}

}  // namespace

void JudgeKey(const KeyName& name, const absl::StatusOr<engine::InspectAnswer>& state,
              Findings* findings) {
  const Check check(findings, "key", name.ToString());
  const std::string cause(state.status().message());
  if (ReasonOf(state.status()) == Reason::kWrongType) {
    return check.Fail(cause, "Holdfast never overwrites other data, so the key cannot be locked.",
                      "Use another key, or delete that data from the store.");
  }
  if (!state.ok()) return check.Skip(cause, "");

  const KeyReport& report = state->report;
  const size_t shown = std::min(report.holders.size(), kHoldersShown);
  for (size_t i = 0; i < shown; ++i) {
    JudgeHolder(report.holders[i], i < state->clients.size() ? state->clients[i].get() : nullptr,
                check);
  }
  if (report.holds > shown) check.Ok(StrCat("further holders: ", report.holds - shown));
  JudgeBlockers(*state, check);
  if (state->other_limit > 0) {
    Check(findings, "key-limits", name.ToString())
        .Warn(StrCat("limits differ: the latest grant had ", report.limit,
                     ", and another request has ", state->other_limit),
              "The key admits as many holders as the largest limit allows.",
              "Unless a rollout is in progress, give all clients the same limit.");
  }
  JudgeWaiters(*state, Check(findings, "key-waiters", name.ToString()));
  JudgeJob(*state, Check(findings, "key-runs", name.ToString()));
  if (state->history == nullptr) return;
  const engine::KeyHistory& history = *state->history;
  const Check losses(findings, "key-losses", name.ToString());
  const bool has_losses = std::ranges::any_of(history.events, [&](const auto& event) {
    return event.kind == engine::HistoryEvent::Kind::kLost && history.now - event.at <= kRecently;
  });
  if (!JudgeCrashes(history, losses) || has_losses) {
    JudgeLosses(history, {}, &KeyName::ToString, losses);
  }
}

void JudgeHotKey(const absl::StatusOr<engine::InspectAnswer>& state, const KeyLabel& label,
                 Findings* findings) {
  if (!state.ok())
    return Check(findings, "hot-key").Skip(std::string(state.status().message()), "");
  if (state->queue_length < engine::kCrowdedQueue) {
    return Check(findings, "hot-key").Ok("no long wait queue");
  }
  Check(findings, "hot-key", label(state->report.name))
      .Warn(StrCat(state->queue_length, " requests are waiting"),
            "Work under one key runs in sequence, however many workers there are.",
            "Lock the single resource (order:42) instead of its class (orders), hold the lock "
            "for less time, or use read locks.");
}

}  // namespace holdfast::server
