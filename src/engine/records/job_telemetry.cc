// SPDX-License-Identifier: Apache-2.0
#include "src/engine/records/job_telemetry.h"

#include <utility>

#include "src/base/features.h"
#include "src/base/status.h"

namespace holdfast::engine {
namespace {

bool IsCliJob(const Session* session) {
  return session != nullptr &&
         (session->client_name == kRunClientName || session->client_name == kHoldClientName);
}

void AddJobEvent(HistoryEvent event, const AcquireFields& command, const Session* session,
                 const Environment& env) {
  event.at = env.now;
  event.note = command.note;
  event.client = session != nullptr ? session->client : command.client;
  if (session != nullptr) event.actor = session->client_name;
  env.telemetry.history.jobs.Next() = std::move(event);
}

}  // namespace

bool IsJob(const AcquireFields& command, const Session* session) {
  return command.min_hold > absl::ZeroDuration() || IsCliJob(session);
}

void RecordJobStart(HistoryEvent grant, const AcquireFields& command, const Session* session,
                    const Environment& env) {
  grant.kind = HistoryEvent::Kind::kGranted;
  AddJobEvent(std::move(grant), command, session, env);
}

void RecordJobRefusal(const AcquireFields& command, const KeyName& name, Session* session,
                      const decltype(Reply::result)& response, const Environment& env) {
  if (!IsJob(command, session)) return;
  // A run that has a permit is only looking for a free slot.
  if (IsCliJob(session) && !session->holds.empty() &&
      std::holds_alternative<NotAcquired>(response)) {
    session->found_busy_slot = true;
    return;
  }
  HistoryEvent event{.kind = HistoryEvent::Kind::kRefused, .name = name, .owner = command.owner};
  if (const auto* const busy = std::get_if<NotAcquired>(&response)) {
    event.not_acquired = static_cast<uint8_t>(busy->reason);
  } else if (const auto* const none = std::get_if<NoneGranted>(&response)) {
    event.not_acquired = static_cast<uint8_t>(none->why.reason);
  } else if (const auto* const status = std::get_if<absl::Status>(&response)) {
    event.error = ReasonOf(*status);
    // A run that gets a signal while it waits closes its session.
    if (session != nullptr && event.error == Reason::kSessionNotFound)
      event.error = Reason::kCancelled;
  }
  AddJobEvent(std::move(event), command, session, env);
}

void NoteJobJoined(Hold& hold) {
  if (IsJobHold(hold.hold_id)) hold.details.Mutable().job.nested = true;
}

void NoteJobRelease(const Release& command, Hold& hold) {
  if (!IsJobHold(hold.hold_id)) return;
  JobNotes& job = hold.details.Mutable().job;
  job.exit_code = command.exit_code;
  job.unused = command.undo;
}

void RecordJobEnd(const HistoryEvent& end, const Hold* hold, const Environment& env) {
  if (!IsJobHold(end.hold_id) || (hold != nullptr && hold->details->job.nested)) return;
  HistoryEvent& event = env.telemetry.history.jobs.Next() = end;
  if (hold == nullptr) return;
  event.client = hold->session->client;
  if (!hold->details->job.unused) return;
  event.kind = HistoryEvent::Kind::kAbandoned;
  if (!IsCliJob(hold->session)) return;
  // A run returns its permit if it found no slot, and any grant that arrives after it gave up. The
  // hold id says which start this takes back.
  event.kind = HistoryEvent::Kind::kRefused;
  if (hold->session->found_busy_slot) {
    event.not_acquired = static_cast<uint8_t>(NotAcquiredReason::kBusy);
  } else {
    event.error = Reason::kCancelled;
  }
}

}  // namespace holdfast::engine
