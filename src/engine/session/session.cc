// SPDX-License-Identifier: Apache-2.0
#include "src/engine/session/session.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/base/status.h"

namespace holdfast::engine {

SessionTerms::SessionTerms(const OpenSession& command, const EngineOptions& options)
    : ttl_(command.ttl.value_or(limits::kDefaultTtl)),
      lease_(std::min(command.lease.value_or(options.default_lease), options.max_lease)),
      reconnect_grace_(command.reconnect_grace),
      detachable_(command.detachable),
      survives_breaks_(command.survives_breaks),
      stationary_(command.stationary),
      releases_at_exit_(command.releases_at_exit),
      direct_(command.direct) {}

SessionTerms SessionTerms::AfterResume(const OpenSession& command) const {
  SessionTerms terms = *this;
  terms.survives_breaks_ = command.survives_breaks;
  terms.direct_ = command.direct;
  return terms;
}

uint64_t Session::ChannelOfOtherStates() const {
  if (const auto* const resuming = as<session_state::Resuming>()) return resuming->channel;
  const auto* const end = as<session_state::Ending>();
  return end != nullptr ? end->channel : 0;
}

const Disconnect* Session::disconnect() const {
  if (const auto* const broken = as<session_state::Broken>()) return &broken->since;
  if (const auto* const detached = as<session_state::Detached>()) return &detached->since;
  const auto* const end = as<session_state::Ending>();
  return end != nullptr && end->channel == 0 ? &end->since : nullptr;
}

// The client counts on the longer of ttl and reconnect grace, from its last ping on.
BootTime Session::ends() const {
  if (const Disconnect* const since = disconnect(); since != nullptr && resumable()) {
    return std::max(last_ping + terms.ttl(), since->at + terms.reconnect_grace());
  }
  if (!terms.has_ttl()) return BootTime::Infinite();
  const absl::Duration span = std::max(terms.ttl(), terms.reconnect_grace());
  // After `opened`, the client counts that span from its `open`, and needs time for a pong.
  if (may_resume_again()) return last_ping + (span - span / 10 - SafetyMargin(span));
  return last_ping + span;
}

bool Session::HasTimedOut() const {
  const auto* const end = as<session_state::Ending>();
  return end != nullptr && ReasonOf(end->status) == Reason::kSessionExpired;
}

bool Session::BrokeBeforeDataLoss(const Environment& env) const {
  const Disconnect* const since = disconnect();
  return since != nullptr && since->store_generation != env.store_generation;
}

bool Session::MayHaveMovedUnseen(const Environment& env) const {
  return channel() == 0 && outlives_stream() && (!confirmed() || BrokeBeforeDataLoss(env));
}

bool Session::MayHaveLeftBeforeDataLoss(const Environment& env) const {
  return last_ping < env.data_lost_at && outlives_stream() && !stationary();
}

bool Session::OwesPingInGrace(const Environment& env) const {
  return MayHaveLeftBeforeDataLoss(env) && terms.ttl() <= env.options.max_lease;
}

bool Session::CanMove() const {
  if (channel() == 0 || !terms.detachable() || !confirmed()) return outlives_stream();
  return holds.size() <= limits::kMaxHoldsToResume;
}

SessionOpened Session::Describe() const {
  // The part of a reconnect grace beyond the ttl adds only the drift of two clocks.
  const absl::Duration drift =
      std::max(terms.reconnect_grace() - terms.ttl(), absl::ZeroDuration()) / 500;
  return {.session_id = session_id,
          .ttl = terms.ttl(),
          .lease = terms.lease(),
          .safety_margin = SafetyMargin(terms.ttl()) + drift,
          .client = client};
}

SessionState Session::Report(BootTime now) const {
  return {.session_id = session_id,
          .client_name = client_name,
          .principal = principal,
          .peer = peer,
          .age = now - opened,
          .since_last_ping = std::max(now - last_ping, absl::ZeroDuration()),
          .ttl = terms.ttl(),
          .holds = static_cast<uint32_t>(holds.size()),
          .waiting = static_cast<uint32_t>(waiters.size()),
          .connected = channel() != 0,
          .closing = closing,
          .credential = credential,
          .client = client};
}

SharedText Session::CommandScope() const {
  // Responses to an earlier record of the session refer to holds that this daemon has dropped,
  // though they may live on. As at any other daemon, the store recognizes such a retry.
  if (!epochs.began_with_resume()) return session_id;
  return absl::StrCat(session_id, "\t", id);
}

}  // namespace holdfast::engine
