// SPDX-License-Identifier: Apache-2.0
#include "src/engine/session/resumes.h"

#include <algorithm>

#include <utility>

#include "src/base/limits.h"
#include "src/base/status.h"
#include "src/engine/api/loss.h"
#include "src/engine/api/store_trouble.h"
#include "src/engine/holding/reclaim.h"

namespace holdfast::engine {
namespace {

constexpr absl::Duration kStalledTakeOver = absl::Seconds(1);

// Its lease counts from `received`.
Grant GrantOf(const Hold& hold, BootTime received) {
  Grant grant{.name = hold.key->name,
              .owner = hold.owner,
              .hold_id = hold.hold_id,
              .mode = hold.mode,
              .token = hold.token,
              .hold_count = hold.count,
              .lease = std::max(hold.lease_end - received, absl::ZeroDuration()),
              .waited = absl::ZeroDuration(),
              .max_hold_remaining = std::nullopt,
              .session_id = hold.session->session_id,
              .lease_class = hold.lease_class};
  if (!hold.terms->max_hold_end.is_infinite()) {
    grant.max_hold_remaining = std::max(hold.terms->max_hold_end - received, absl::ZeroDuration());
  }
  return grant;
}

// Bounds what a client says of a hold's age, so that the time of its grant stays in range.
constexpr absl::Duration kMaxReportedAge = absl::Hours(24 * 3650);

absl::Duration LeaseOf(const KnownHold& known, const Session& session, const Turn& turn) {
  return std::min(std::max(known.lease.value_or(session.default_lease()), limits::kMinLease),
                  turn.options.max_lease);
}

AcquireOp TakeOverOp(const Session& session, const KnownHold& known, bool reclaims,
                     const Turn& turn) {
  AcquireOp op;
  op.hold = session.Ref(known.name, known.owner, known.hold_id);
  op.operation = operation::TakeOver{};
  op.mode = known.mode;
  op.limit = known.limit;
  op.lease = LeaseOf(known, session, turn);
  if (!reclaims) return op;
  const ValidGrant& grant = *known.valid;
  op.operation = operation::Reclaim{grant.token, std::max(known.count, 1U)};
  if (grant.max_hold_remaining != absl::InfiniteDuration()) {
    op.max_hold = std::clamp(grant.max_hold_remaining, absl::Milliseconds(1), limits::kMaxMaxHold);
  }
  op.min_hold = std::clamp(grant.min_hold_remaining, absl::ZeroDuration(), limits::kMaxMinHold);
  op.release_delay = turn.options.ReleaseDelayOf(known.name);
  op.note = grant.note;
  op.held_for = std::clamp(grant.held_for, absl::ZeroDuration(), kMaxReportedAge);
  return op;
}

// Whether a release or an undo is pending that may end the hold. A takeover must not overtake it.
bool IsBeingGivenBack(const Key* key, const Session& session, const KnownHold& known) {
  return key != nullptr && std::ranges::any_of(key->steps()->list, [&](const Step& step) {
           return GivesBack(step) && step.ref.owner == known.owner &&
                  step.ref.session == session.session_id;
         });
}

LossReason RememberedLoss(const Session& session, const SharedText& hold_id) {
  const auto found = session.losses->find(hold_id);
  return found != session.losses->end() ? found->second : LossReason::kLeaseExpired;
}

}  // namespace

void Resumes::Handle(OpenSession command) {
  std::vector<KnownHold> known = std::move(command.known);
  const BootTime received = command.head.received;
  const bool from_other_store = command.from_other_store;
  const Session* session = sessions_.LatestNamed(command.session_id);
  const uint64_t channel = command.head.reply_to.channel;
  const uint64_t presented = command.earlier_epoch;
  if (session != nullptr && session->epochs.IsStale(presented))
    return outbox_.Send(channel, EndStream{EndStatus(EndCause::kSuperseded)});
  const bool returns = session != nullptr && session->epochs.IsOwn(presented);
  if (returns && session->ending() && !session->holds->empty() && session->confirmed()) {
    return outbox_.Send(channel, EndStream{Fail(Reason::kSessionExpired, "resume.session_id",
                                                "the session has just ended, with all its holds")});
  }
  if (returns && !session->ending()) {
    // Of two attempts with one secret, the first may be the live one. Then its client tries again.
    const absl::Status why =
        !session->epochs.IsRepeated(presented)
            ? EndStatus(EndCause::kSuperseded)
            : absl::UnavailableError(
                  "another attempt to resume this session has arrived; resume again");
    if (session->channel() != 0) outbox_.Send(session->channel(), EndStream{why});
    sessions_.Attach(*session, command);
  } else {
    if (session != nullptr) Leave(*session);
    session = &sessions_.Open(std::move(command));
  }
  AskForAll(*session, std::move(known), received, from_other_store);
}

void Resumes::Handle(const ConfirmResume& command) {
  const Session* const session = sessions_.OfChannel(command.channel);
  if (session == nullptr || session->ending() || session->confirmed()) return;
  sessions_.Confirm(*session);
  for (const LocalId id : *session->holds) watchdog_.RenewNow(*holds_.Find(id));
}

ResumeProgress& Resumes::ProgressOf(const Session& session) {
  return session.as<session_state::Resuming>()->progress.mine();
}

void Resumes::AskForAll(const Session& session, std::vector<KnownHold> known, BootTime received,
                        bool from_other_store) {
  ProgressOf(session) = {.received = received,
                         .unanswered = known.size(),
                         .answer = session.Describe(),
                         .from_other_store = from_other_store,
                         .failure = {}};
  for (const LocalId id : *session.holds) holds_.Find(id)->client_count = 0;
  for (KnownHold& one : known) Ask(session, std::move(one));
  for (const LocalId id : *session.holds) {
    const Hold& hold = *holds_.Find(id);
    // A renewal in flight has the previous epoch, so its failure means nothing.
    if (hold.renewal->under_way) watchdog_.RenewNow(hold);
    // The client could not feed a hold whose grant it has not received.
    if (*hold.told_to < session.channel()) holds_.Feed(hold);
  }
  TellWhenKnown(session);
}

void Resumes::Ask(const Session& session, KnownHold known) {
  const Hold* const hold = holds_.Named(known.hold_id);
  const LossReason remembered = RememberedLoss(session, known.hold_id);
  const bool allowed = turn_.Allows(session.principal, Action::kAcquire, known.name);
  if (hold != nullptr) {
    const bool is_its = hold->session == &session && hold->owner == known.owner &&
                        hold->key->name == known.name && !hold->partial;
    if (!is_its) return NoteLost(session, known, remembered);
    const bool was_here = *hold->told_to != 0;
    outbox_.NoteTold(*hold, session.channel());
    hold->client_count = known.count > 0 ? known.count : limits::kMaxHoldCount;
    if (!allowed && !hold->lost && !hold->being_released()) {
      holds_.Lose(*hold, LossReason::kForced, /*gone=*/false);
      watchdog_.Revoke(*hold);
    }
    if (hold->lost) return NoteLost(session, known, hold->loss);
    if (hold->being_released()) return NoteLost(session, known, remembered);
    // This daemon has served the hold all along, so a slow or absent store need not cost the
    // session.
    const bool uninterrupted = session.epochs.raised() && was_here;
    if (uninterrupted && known.valid.has_value() && turn_.now < ValidUntil(*hold)) {
      return NoteKept(session, *hold);
    }
  } else if (IsRevocation(remembered) || session.closing) {
    return NoteLost(session, known, session.closing ? LossReason::kSessionClosed : remembered);
  } else if (!allowed) {
    return NoteLost(session, known, LossReason::kForced);  // it is not taken over, so it runs out
  }
  Question question{session.id, session.channel(), std::move(known)};
  if (hold == nullptr) return SendTakeOver(session, std::move(question));
  outbox_.Ask(Renewing(*hold, turn_), ForResume{++last_question_});
  questions_.try_emplace(last_question_, std::move(question));
}

absl::Status Resumes::CheckTakeOver(const Session& session, const KnownHold& known) const {
  if (!turn_.store_up) return turn_.StoreUnreachable();
  if (IsBeingGivenBack(keys_.Find(known.name), session, known)) {
    return absl::UnavailableError("a release of this session is in progress; resume again");
  }
  return absl::OkStatus();
}

void Resumes::SendTakeOver(const Session& session, Question&& question) {
  absl::Status status = CheckTakeOver(session, question.known);
  if (status.ok()) status = bounds_.BeginTakeOver(session);
  if (!status.ok()) return NoteFailure(session, status);
  outbox_.Ask(TakeOverOp(session, question.known, question.reclaims, turn_),
              ForTakeOver{++last_question_});
  question.takes_over = true;
  questions_.try_emplace(last_question_, std::move(question));
}

std::vector<LocalId> Resumes::TakeoversInFlight() const {
  std::vector<LocalId> sessions;
  for (const auto& [number, question] : questions_) {
    if (question.takes_over) sessions.push_back(question.session);
  }
  return sessions;
}

void Resumes::OnMissing(const Session& session, Question&& asked) {
  const std::optional<ValidGrant>& valid = asked.known.valid;
  if (valid.has_value() && ProgressOf(session).from_other_store) {
    return NoteLost(session, asked.known, LossReason::kOtherStore);
  }
  if (valid.has_value() && valid->token > 0 && !std::exchange(asked.reclaims, true)) {
    return SendTakeOver(session, std::move(asked));
  }
  if (valid.has_value() && !session.losses->contains(asked.known.hold_id)) {
    reports_.ReportMissing(session, asked.known);
  }
  NoteLost(session, asked.known, RememberedLoss(session, asked.known.hold_id));
}

void Resumes::AskIfRevoked(const Hold& hold, Question&& question) {
  AcquireOp look;
  look.hold = hold.ref();
  look.lease = hold.lease();
  look.operation = operation::TakeOver{};
  outbox_.Ask(std::move(look), ForResume{++last_question_});
  questions_.try_emplace(last_question_, std::move(question));
}

const Session* Resumes::TakeAnswered(uint64_t question, Question* asked) {
  const auto found = questions_.find(question);
  *asked = std::move(found->second);
  questions_.erase(found);
  const Session* const session = sessions_.Find(asked->session);
  const auto* const resuming =
      session == nullptr ? nullptr : session->as<session_state::Resuming>();
  return resuming != nullptr && resuming->channel == asked->channel ? session : nullptr;
}

void Resumes::OnRenewed(const ForResume& question, BootTime sent, const StoreReply& reply) {
  Question asked;
  const Session* const session = TakeAnswered(question.question, &asked);
  const Hold* const hold = holds_.Named(asked.known.hold_id);
  if (const auto* renewed = std::get_if<Renewed>(&reply.result)) {
    const bool is_held = hold != nullptr && !hold->lost && watchdog_.Extend(*hold, sent, *renewed);
    if (session == nullptr) return;
    // A revocation moves the max hold to the end of the lease, which may be a small step.
    const bool ends = renewed->lease_remaining >= renewed->max_hold_remaining;
    if (is_held && (ends || hold->at_max_hold())) return AskIfRevoked(*hold, std::move(asked));
    if (is_held) return Keep(*session, *hold);
    NoteLost(*session, asked.known, RememberedLoss(*session, asked.known.hold_id));
    return TellWhenKnown(*session);
  }
  if (session == nullptr) return;
  if (const auto* stored = std::get_if<Granted>(&reply.result)) {
    if (hold != nullptr && !hold->lost) {
      if (!stored->revoked.has_value()) return Keep(*session, *hold);
      holds_.Lose(*hold, *stored->revoked, /*gone=*/false);
    }
    NoteLost(*session, asked.known, RememberedLoss(*session, asked.known.hold_id));
    return TellWhenKnown(*session);
  }
  if (!std::holds_alternative<HoldGone>(reply.result)) {
    const auto* failure = std::get_if<StoreFailure>(&reply.result);
    NoteFailure(*session, failure == nullptr ? turn_.StoreUnreachable() : StatusOf(*failure));
    return TellWhenKnown(*session);
  }
  // The store has lost data: the hold is about to be put back.
  if (hold != nullptr && MayBeForgotten(*hold, turn_)) {
    NoteFailure(*session, turn_.InGrace());
    return TellWhenKnown(*session);
  }
  if (hold != nullptr) holds_.LoseMissing(*hold, std::get<HoldGone>(reply.result));
  NoteLost(*session, asked.known, RememberedLoss(*session, asked.known.hold_id));
  TellWhenKnown(*session);
}

void Resumes::OnTakenOver(const ForTakeOver& question, BootTime sent, const StoreReply& reply) {
  Question asked;
  const Session* const session = TakeAnswered(question.question, &asked);
  bounds_.EndTakeOver(asked.session);
  const auto* const grace = std::get_if<InGrace>(&reply.result);
  if (grace != nullptr) turn_.NoteGrace(grace->remaining);
  // The hold gets no record: the next resume takes it over again, or it expires.
  if (session == nullptr) return;
  if (grace != nullptr) {
    NoteFailure(*session, turn_.InGrace());
  } else if (const auto* failure = std::get_if<StoreFailure>(&reply.result)) {
    NoteFailure(*session, StatusOf(*failure));
  } else if (const auto* granted = std::get_if<Granted>(&reply.result)) {
    // The lease counts from the request. After a stall of the store it would seem to end before
    // its first renewal, although the store still has the hold.
    const bool is_stale = granted->lease_remaining < 2 * (turn_.now - sent);
    if (is_stale && turn_.now - sent > kStalledTakeOver) {
      SendTakeOver(*session, std::move(asked));
    } else {
      RecordTakeOver(*session, asked.known, *granted, sent);
      Ask(*session, std::move(asked.known));
    }
  } else {
    OnMissing(*session, std::move(asked));
  }
  TellWhenKnown(*session);
}

void Resumes::RecordTakeOver(const Session& session, const KnownHold& known, const Granted& granted,
                             BootTime sent) {
  const Hold& hold = grants_.OnTakenOver(session, keys_.Of(known.name), known,
                                         LeaseOf(known, session, turn_), granted, sent);
  // A report on a crowded key is large, and busy responses then come from the store anyway.
  if (hold.key->holds->size() <= limits::kMaxHoldersInAnswer) {
    outbox_.Ask(InspectOp{hold.key->name}, ForDetails{hold.id});
  }
}

void Resumes::OnDetails(const ForDetails& asked, const StoreReply& reply) {
  const Hold* const hold = holds_.Find(asked.hold);
  const auto* report = std::get_if<KeyReport>(&reply.result);
  if (hold == nullptr || report == nullptr) return;
  for (const HolderState& stored : report->holders) {
    if (stored.hold_id == hold->hold_id) holds_.Restore(*hold, stored);
  }
}

void Resumes::Keep(const Session& session, const Hold& hold) {
  NoteKept(session, hold);
  TellWhenKnown(session);
}

void Resumes::NoteKept(const Session& session, const Hold& hold) {
  ResumeProgress& resuming = ProgressOf(session);
  resuming.answer.kept.push_back(GrantOf(hold, resuming.received));
  --resuming.unanswered;
}

void Resumes::NoteLost(const Session& session, const KnownHold& known, LossReason reason) {
  ResumeProgress& resuming = ProgressOf(session);
  resuming.answer.lost.push_back(Lost{known.name, known.owner, known.hold_id, 0, reason});
  --resuming.unanswered;
}

void Resumes::NoteFailure(const Session& session, const absl::Status& why) {
  ResumeProgress& resuming = ProgressOf(session);
  resuming.failure = why;
  --resuming.unanswered;
}

void Resumes::TellWhenKnown(const Session& session) {
  ResumeProgress& progress = ProgressOf(session);
  if (progress.unanswered > 0) return;
  if (progress.failure.ok()) {
    outbox_.Send(session.channel(), std::move(progress.answer));
    return sessions_.NoteOpened(session);
  }
  // It may come again, here or elsewhere, and has its reconnect_grace for that.
  outbox_.Send(session.channel(), EndStream{progress.failure});
  sessions_.NoteChannelGone(session);
  sessions_.Arm(session, session.terms.direct() != nullptr ? turn_.now : session.ends());
}

void Resumes::Leave(const Session& session) {
  while (!session.holds->empty()) {
    const Hold& hold = *holds_.Find(*session.holds->begin());
    if (hold.partial) {
      holds_.GiveBack(hold);
    } else {
      holds_.Abandon(hold);
    }
  }
  if (session.ending()) return;
  sessions_.BeginEnding(session, EndCause::kSuperseded);
  chores_.Begin({.kind = Chore::Kind::kEndSession, .session = session.id});
}

void Resumes::Handle(const Resumed& command) {
  const Session* const session = sessions_.OfChannel(command.channel);
  if (session == nullptr || session->ending()) return;
  chores_.Begin({.kind = Chore::Kind::kResumed,
                 .session = session->id,
                 .caller = {{command.channel, 0}, turn_.now},
                 .phase = Chore::Phase::kWaiters});
}

bool Resumes::ForgetMore(Chore& chore) {
  const uint64_t channel = chore.caller.to.channel;
  const Session* const session = sessions_.OfChannel(channel);
  if (session == nullptr || session->ending()) return false;
  using enum Chore::Phase;
  const IdList& records = chore.phase == kWaiters ? *session->waiters
                          : chore.phase == kSets  ? *session->sets
                                                  : *session->holds;
  const auto it = records.lower_bound(chore.next);
  if (it == records.end()) {
    return chore.phase != kHolds && chore.Enter(chore.phase == kWaiters ? kSets : kHolds);
  }
  const LocalId id = *it;
  chore.next = id + 1;
  if (chore.phase == kWaiters) {
    queue_.ForgetEarlierStreams(*queue_.Find(id), channel);
  } else if (chore.phase == kSets) {
    sets_.ForgetEarlierStreams(id, channel);
  } else if (const Hold& hold = *holds_.Find(id);
             *hold.told_to < channel && !hold.partial && !hold.being_released()) {
    holds_.GiveBack(hold);
  }
  return true;
}

}  // namespace holdfast::engine
