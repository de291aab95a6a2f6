// SPDX-License-Identifier: Apache-2.0
#include "src/engine/lifecycle/takeovers.h"

#include <algorithm>
#include <utility>

#include "src/base/limits.h"
#include "src/engine/api/store_trouble.h"

namespace holdfast::engine {
namespace {

absl::Duration LeaseOf(const KnownHold& known, const Session& session, const Turn& turn) {
  return std::min(std::max(known.lease.value_or(session.lease), limits::kMinLease),
                  turn.options.max_lease);
}

// Whether a release or an undo is pending that may end the hold. A takeover must not overtake it.
bool IsBeingGivenBack(const Key* key, const Session& session, const KnownHold& known) {
  return key != nullptr && std::ranges::any_of(key->steps()->list, [&](const Step& step) {
           return GivesBack(step) && step.ref.owner == known.owner &&
                  step.ref.session == session.session_id;
         });
}

}  // namespace

absl::Status Takeovers::Begin(const Session& session, const KnownHold& known, bool reclaim,
                              ForTakeOver asked) {
  if (!turn_.store_up) return turn_.StoreUnreachable();
  if (IsBeingGivenBack(keys_.Find(known.name), session, known)) {
    return absl::UnavailableError("a release of this session is in progress; resume again");
  }
  if (absl::Status room = bounds_.BeginTakeOver(session); !room.ok()) return room;
  AcquireOp op;
  op.hold = {known.name, known.owner, known.hold_id, session.session_id, session.epoch};
  op.operation = operation::TakeOver{};
  op.mode = known.mode;
  op.limit = known.limit;
  op.lease = LeaseOf(known, session, turn_);
  if (reclaim) {
    const ValidGrant& grant = *known.valid;
    op.operation = operation::Reclaim{grant.token, std::max(known.count, 1U)};
    if (grant.max_hold_remaining != absl::InfiniteDuration()) {
      op.max_hold =
          std::clamp(grant.max_hold_remaining, absl::Milliseconds(1), limits::kMaxMaxHold);
    }
    op.min_hold = std::clamp(grant.min_hold_remaining, absl::ZeroDuration(), limits::kMaxMinHold);
    op.release_delay = turn_.options.ReleaseDelayOf(known.name);
    op.note = grant.note;
  }
  outbox_.Ask(std::move(op), asked);
  in_flight_.try_emplace(asked.question, session.id);
  return absl::OkStatus();
}

absl::StatusOr<const Hold*> Takeovers::Finish(ForTakeOver asked, const Session* session,
                                              const KnownHold& known, BootTime sent,
                                              const StoreReply& reply) {
  const auto found = in_flight_.find(asked.question);
  bounds_.EndTakeOver(found->second);
  in_flight_.erase(found);
  if (const auto* grace = std::get_if<InGrace>(&reply.result)) {
    turn_.NoteGrace(grace->remaining);
    return turn_.InGrace();
  }
  if (const auto* failure = std::get_if<StoreFailure>(&reply.result)) return StatusOf(*failure);
  const auto* const granted = std::get_if<Granted>(&reply.result);
  if (granted == nullptr || session == nullptr) return nullptr;
  const Hold& hold = grants_.OnTakenOver(*session, keys_.Of(known.name), known,
                                         LeaseOf(known, *session, turn_), *granted, sent);
  // A report on a crowded key is large, and busy responses then come from the store anyway.
  if (hold.key->holds->size() <= limits::kMaxHoldersInAnswer) {
    outbox_.Ask(InspectOp{hold.key->name}, ForDetails{hold.id});
  }
  return &hold;
}

void Takeovers::OnDetails(const ForDetails& asked, const StoreReply& reply) {
  const Hold* const hold = holds_.Find(asked.hold);
  const auto* report = std::get_if<KeyReport>(&reply.result);
  if (hold == nullptr || report == nullptr) return;
  for (const HolderState& stored : report->holders) {
    if (stored.hold_id == hold->hold_id) holds_.Restore(*hold, stored);
  }
}

}  // namespace holdfast::engine
