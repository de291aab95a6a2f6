// SPDX-License-Identifier: Apache-2.0
#include "src/engine/session/ending.h"

#include <algorithm>

#include "src/base/limits.h"
#include "src/base/status.h"

namespace holdfast::engine {

EndCause CauseOf(StreamEnd how) {
  if (how == StreamEnd::kFinished) return EndCause::kClosed;
  return how == StreamEnd::kByClient ? EndCause::kDropped : EndCause::kSilent;
}

EndOutcome OutcomeOf(const Session& session, EndCause cause) {
  using enum EndOutcome;
  const SessionTerms& terms = session.terms;
  switch (cause) {
    case EndCause::kClosed:
      return session.confirmed() ? kRelease : kWait;
    case EndCause::kDropped:
      return session.outlives_stream() ? kWait : kRelease;
    case EndCause::kSilent:
      return session.outlives_stream() || terms.has_ttl() ? kWait : kAbandon;
    case EndCause::kTimeout:
      if (terms.survives_breaks()) return session.confirmed() ? kRelease : kAbandon;
      return terms.has_ttl() ? kRelease : kAbandon;
    case EndCause::kExited:
      return kRelease;
    case EndCause::kUnopened:
    case EndCause::kDrained:
    case EndCause::kSuperseded:
      break;
  }
  return kAbandon;
}

absl::Status EndStatus(EndCause cause) {
  switch (cause) {
    case EndCause::kTimeout:
      return Fail(Reason::kSessionExpired, "",
                  "the session's TTL passed without a ping; its locks are lost");
    case EndCause::kUnopened:
      return Fail(Reason::kStoreUnreachable, "", "the store has not responded; resume again");
    case EndCause::kExited:
      return Fail(Reason::kSessionNotFound, "session_id", "the session's process has ended");
    case EndCause::kDrained:
      return Fail(Reason::kDraining, "",
                  "the daemon has shut down; resume the session at another daemon");
    case EndCause::kSuperseded:
      return Fail(Reason::kTakenOver, "", "the session was resumed on another stream");
    case EndCause::kClosed:
    case EndCause::kDropped:
    case EndCause::kSilent:
      break;
  }
  return absl::OkStatus();
}

bool MayBeUnreceived(const Session& session, BootTime granted) {
  // Far more than a daemon needs to notice an end that has arrived, and far less than a keepalive.
  constexpr absl::Duration kCrossingTime = absl::Seconds(1);
  const Disconnect* const since = session.disconnect();
  return since != nullptr && since->at - granted < kCrossingTime;
}

bool WasGrantedToNobody(const Session& session, BootTime granted) {
  // The death of a direct client would have been noticed.
  if (session.terms.direct() != nullptr && MayBeUnreceived(session, granted)) return true;
  // Pings that came with the end of the stream were sent before the client left.
  const Disconnect* const end = session.disconnect();
  const bool are_stale = end != nullptr && end->at - session.last_ping < Session::kBurstTime;
  const BootTime heard = are_stale ? session.before_burst : session.last_ping;
  const absl::Duration patience = std::min(session.terms.ttl() / 4, limits::kDefaultLease / 6);
  return session.terms.has_ttl() && granted - heard > patience;
}

bool ReliesOnLeases(const Session& session) {
  const SessionTerms& terms = session.terms;
  return terms.survives_breaks() && (!terms.has_ttl() || terms.direct() != nullptr);
}

BootTime ReliedUntil(const Session& session, StreamEnd how, BootTime lease_end,
                     BootTime max_hold_end) {
  // Without a ttl a stalled process keeps its holds. One without a max hold needs evidence of the
  // stall, or a live process that has dropped its session would keep the key for good.
  const bool may_stall = session.terms.direct() != nullptr && !session.terms.has_ttl() &&
                         how != StreamEnd::kFellSilent;
  const bool keeps = may_stall && (how == StreamEnd::kTimedOut || !max_hold_end.is_infinite());
  return keeps ? std::max(lease_end, max_hold_end) : lease_end;
}

}  // namespace holdfast::engine
