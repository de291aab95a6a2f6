// SPDX-License-Identifier: Apache-2.0
#include "src/engine/records/hold_telemetry.h"
#include "src/engine/records/job_telemetry.h"

#include <algorithm>

namespace holdfast::engine {
namespace {

// `holdfast run` stops its command a quarter of the lease early, and at most this much.
constexpr absl::Duration kMaxEarlyStop = absl::Seconds(5);

// A slot of a ring mostly has the same namespace, owner and client as the event that replaces it.
void Overwrite(SharedText& slot, const SharedText& text) {
  if (slot != text) slot = text;
}

void FillEvent(const Hold& hold, HistoryEvent::Kind kind, BootTime at, HistoryEvent& event) {
  event.kind = kind;
  event.at = at;
  event.granted = hold.granted;
  event.token = hold.token;
  Overwrite(event.name.ns, hold.key->name.ns);
  event.name.key = hold.key->name.key;
  Overwrite(event.owner, hold.owner);
  event.hold_id = hold.hold_id;
  Overwrite(event.note, hold.details->terms.note);
  Overwrite(event.actor, hold.session->client_name);
  Overwrite(event.session, {});
  event.client = nullptr;
  event.exit_code = hold.details->job.exit_code;
}

bool IsFirstEnd(Hold& hold) {
  if (hold.partial || hold.end_recorded) return false;
  hold.end_recorded = true;
  return true;
}

}  // namespace

HistoryEvent LossEventOf(const Hold& hold, LossReason reason, BootTime at) {
  HistoryEvent event;
  FillEvent(hold, HistoryEvent::Kind::kLost, at, event);
  event.reason = reason;
  event.session = hold.session->session_id;
  event.client = hold.session->client;
  return event;
}

void RecordLost(const HistoryEvent& loss, const Environment& env) {
  ++env.telemetry.Of(loss.name.ns).stats.losses.of(loss.reason);
  env.telemetry.history.incidents.Next() = loss;
  RecordJobEnd(loss, /*hold=*/nullptr, env);
}

void RecordLost(Hold& hold, LossReason reason, const Environment& env) {
  if (IsFirstEnd(hold)) RecordLost(LossEventOf(hold, reason, env.now), env);
}

LossReason ReasonForGivingUp(const Hold& hold, LossReason otherwise, const Environment& env) {
  const absl::Duration term = std::min(hold.lease(), hold.lease_end - hold.granted);
  const absl::Duration ahead = std::min(term / 4, kMaxEarlyStop) + 2 * SafetyMargin(hold.lease());
  if (hold.lease_end - env.now > ahead) return otherwise;
  return hold.at_max_hold() ? LossReason::kMaxHold : LossReason::kLeaseExpired;
}

void RecordAbandoned(Hold& hold, const Environment& env) {
  if (hold.being_released() || !IsFirstEnd(hold)) return;
  HistoryEvent& event = env.telemetry.history.routine.Next();
  FillEvent(hold, HistoryEvent::Kind::kAbandoned, env.now, event);
  event.session = hold.session->session_id;
  RecordJobEnd(event, &hold, env);
}

void RecordDropped(Hold& hold, const Environment& env) {
  Telemetry::Namespace& ns = env.telemetry.Of(hold.key->name.ns);
  ns.holds.Remove(hold.granted);
  if (!hold.partial) ns.stats.hold.Record(env.now.nanos() - hold.granted.nanos());
  if (!IsFirstEnd(hold)) return;
  HistoryEvent& event = env.telemetry.history.routine.Next();
  FillEvent(hold, HistoryEvent::Kind::kReleased, env.now, event);
  RecordJobEnd(event, &hold, env);
}

HistoryEvent GrantEventOf(const Hold& hold) {
  HistoryEvent event;
  FillEvent(hold, HistoryEvent::Kind::kGranted, hold.granted, event);
  event.granted = BootTime::Infinite();
  event.limit = hold.details->terms.limit;
  return event;
}

void RecordSessionless(HistoryEvent::Kind kind, const KeyName& name, const SharedText& owner,
                       const SharedText& hold_id, const Environment& env, int64_t token,
                       const SharedText& note, std::optional<uint32_t> exit_code) {
  HistoryEvent& event = env.telemetry.history.routine.Next();
  event = {.kind = kind,
           .at = env.now,
           .token = token,
           .name = name,
           .owner = owner,
           .hold_id = hold_id,
           .note = note,
           .exit_code = exit_code};
  if (kind != HistoryEvent::Kind::kGranted) RecordJobEnd(event, /*hold=*/nullptr, env);
}

}  // namespace holdfast::engine
