// SPDX-License-Identifier: Apache-2.0
#include "src/engine/lifecycle/revocations.h"

#include <utility>

#include "src/engine/api/loss.h"

namespace holdfast::engine {
namespace {

// `hold` is null if the whole session is closed.
void RecordRevocation(const Session& session, const Hold* hold, const Turn& turn) {
  HistoryEvent& event = turn.telemetry.history.revocations.Next();
  event = {.kind = HistoryEvent::Kind::kLost,
           .at = turn.now,
           .session = session.session_id,
           .actor = session.principal,
           .client = session.client};
  if (hold != nullptr) {
    event.name = hold->key->name;
    event.hold_id = hold->hold_id;
  }
  const size_t holds = hold != nullptr ? 1 : session.holds->size();
  RevocationStats& stats = turn.telemetry.revocations;
  if (holds > 0) stats = {stats.holds + holds, turn.now};
}

}  // namespace

void Revocations::Handle(SetPolicy command) {
  tenants_.Replace(std::move(command.policy));
  watching_.EndRevoked();
  chores_.Begin({.kind = Chore::Kind::kRevoke});
}

// Holds come last: a waiter may be granted its key before its turn here.
bool Revocations::RevokeMore(Chore& chore) {
  LocalId id = 0;
  using enum Chore::Phase;
  if (chore.phase == kSessions) {
    if (!chore.TakeNext(sessions_.all(), &id)) return chore.Enter(kSets);
    ReviewSession(id);
  } else if (chore.phase == kSets) {
    if (!chore.TakeNext(sets_.all(), &id)) return chore.Enter(kWaiters);
    ReviewSet(id);
  } else if (chore.phase == kWaiters) {
    if (!chore.TakeNext(queue_.all(), &id)) return chore.Enter(kHolds);
    ReviewWaiter(id);
  } else {
    if (!chore.TakeNext(holds_.all(), &id)) return false;
    ReviewHold(id);
  }
  return true;
}

void Revocations::ReviewSession(LocalId id) {
  const Session* const session = sessions_.Find(id);
  if (session == nullptr || session->ending() || session->closing) return;
  if (!turn_.Restricts(session->principal)) return;
  if (turn_.policy->Accepts(session->principal, session->credential)) return;
  // A stalled process must not keep its holds for longer than a lease without a credential.
  const bool stalled = session->IsReliedOnAt(turn_.now + turn_.options.max_lease);
  const bool may_return = session->outlives_stream() && !stalled &&
                          turn_.policy->AllowsSome(session->principal, Action::kAcquire, {});
  if (!may_return) {
    RecordRevocation(*session, nullptr, turn_);
    sessions_.BeginClosing(*session);
    chores_.Begin({.kind = Chore::Kind::kCloseSession, .session = id});
  } else if (const uint64_t channel = session->channel(); channel != 0) {
    outbox_.Send(channel, EndStream{absl::UnavailableError(
                              "the policy no longer accepts this stream's credential; resume the "
                              "session with a current one")});
    session_life_.Handle(ChannelClosed{channel, StreamEnd::kFellSilent});
  }
}

absl::Status Revocations::Recheck(const CommandHead& head, const KeyName& name) const {
  if (!turn_.Allows(head.principal, Action::kAcquire, name)) {
    return Denied(head.principal, head.credential, Action::kAcquire, name);
  }
  const bool accepted =
      head.credential.empty() || turn_.policy->Accepts(head.principal, head.credential);
  return accepted ? absl::OkStatus() : CredentialRevoked(head.principal);
}

void Revocations::ReviewSet(LocalId id) {
  const auto found = sets_.all().find(id);
  if (found == sets_.all().end()) return;
  const AcquireAll& command = found->second->command;
  for (const KeyAndMode& key : command.keys) {
    const absl::Status right = Recheck(command.head, {command.ns, key.key});
    if (!right.ok()) return sets_.End(id, right);
  }
}

void Revocations::ReviewWaiter(LocalId id) {
  const Waiter* const waiter = queue_.Find(id);
  if (waiter == nullptr) return;
  const absl::Status right = Recheck(waiter->command.head, waiter->key->name);
  if (!right.ok()) queue_.Answer(*waiter, right);
}

void Revocations::ReviewHold(LocalId id) {
  const Hold* const hold = holds_.Find(id);
  if (hold == nullptr || hold->lost || hold->partial || hold->session->ending()) return;
  if (turn_.Allows(hold->session->principal, Action::kAcquire, hold->key->name)) return;
  if (!hold->session->closing) RecordRevocation(*hold->session, hold, turn_);
  holds_.Lose(*hold, LossReason::kForced, /*gone=*/false);
  watchdog_.Revoke(*hold);
}

}  // namespace holdfast::engine
