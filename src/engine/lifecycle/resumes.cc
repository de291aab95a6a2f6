// SPDX-License-Identifier: Apache-2.0
#include "src/engine/lifecycle/resumes.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "src/base/status.h"
#include "src/engine/api/loss.h"
#include "src/engine/api/store_trouble.h"
#include "src/engine/holding/reclaim.h"

namespace holdfast::engine {
namespace {

absl::Status TakenOver() {
  return Fail(Reason::kTakenOver, "", "the session was resumed on another stream");
}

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

// Whether the last `opened` that the client received came from this record of the session.
bool ReturnsTo(const Session& session, const OpenSession& command) {
  const auto& offered = session.told_epochs;
  return TentativeEpoch(command.earlier_epoch) == session.epoch ||
         std::find(offered.begin(), offered.end(), command.earlier_epoch) != offered.end();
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
  const uint64_t epoch = TentativeEpoch(command.earlier_epoch);
  if (session != nullptr && epoch < session->epoch)
    return outbox_.Send(channel, EndStream{TakenOver()});
  const bool returns = session != nullptr && ReturnsTo(*session, command);
  if (returns && session->ending && !session->holds->empty() && session->confirmed()) {
    return outbox_.Send(channel, EndStream{Fail(Reason::kSessionExpired, "resume.session_id",
                                                "the session has just ended, with all its holds")});
  }
  if (returns && !session->ending) {
    // Of two attempts with one secret, the first may be the live one. Then its client tries again.
    const absl::Status why =
        epoch > session->epoch
            ? TakenOver()
            : absl::UnavailableError(
                  "another attempt to resume this session has arrived; resume again");
    if (session->channel != 0) outbox_.Send(session->channel, EndStream{why});
    sessions_.Attach(*session, command);
  } else {
    if (session != nullptr) Leave(*session);
    session = &sessions_.Open(std::move(command));
  }
  AskForAll(*session, std::move(known), received, from_other_store);
}

void Resumes::Handle(const ConfirmResume& command) {
  const Session* const session = sessions_.OfChannel(command.channel);
  if (session == nullptr || session->ending || session->confirmed()) return;
  sessions_.Confirm(*session);
  RenewAll(*session);
}

void Resumes::RenewAll(const Session& session) {
  for (const LocalId id : *session.holds) watchdog_.RenewNow(*holds_.Find(id));
}

void Resumes::AskForAll(const Session& session, std::vector<KnownHold> known, BootTime received,
                        bool from_other_store) {
  auto resuming = std::make_unique<Resuming>();
  resuming->answer = session.Describe();
  resuming->received = received;
  resuming->unanswered = known.size();
  resuming->from_other_store = from_other_store;
  session.resuming.mine() = std::move(resuming);
  for (const LocalId id : *session.holds) holds_.Find(id)->client_count = 0;
  for (KnownHold& one : known) Ask(session, std::move(one));
  for (const LocalId id : *session.holds) {
    const Hold& hold = *holds_.Find(id);
    // A renewal in flight has the previous epoch, so its failure means nothing.
    if (hold.renewal->under_way) watchdog_.RenewNow(hold);
    // The client could not feed a hold whose grant it has not received.
    if (*hold.told_to < session.channel) holds_.Feed(hold);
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
    outbox_.NoteTold(*hold, session.channel);
    hold->client_count = known.count > 0 ? known.count : limits::kMaxHoldCount;
    if (!allowed && !hold->lost && !hold->being_released()) {
      holds_.Lose(*hold, LossReason::kForced, /*gone=*/false);
      watchdog_.Revoke(*hold);
    }
    if (hold->lost) return NoteLost(session, known, hold->loss);
    if (hold->being_released()) return NoteLost(session, known, remembered);
    // This daemon has served the hold all along, so a slow or absent store need not cost the
    // session.
    const bool uninterrupted = session.first_epoch != session.epoch && was_here;
    if (uninterrupted && known.valid.has_value() && turn_.now < ValidUntil(*hold)) {
      return NoteKept(session, *hold);
    }
  } else if (IsRevocation(remembered) || session.closing) {
    return NoteLost(session, known, session.closing ? LossReason::kSessionClosed : remembered);
  } else if (!allowed) {
    return NoteLost(session, known, LossReason::kForced);  // it is not taken over, so it runs out
  }
  Question question{session.id, session.channel, std::move(known)};
  if (hold == nullptr) return SendTakeOver(session, std::move(question));
  outbox_.Ask(Renewing(*hold, turn_), ForResume{++last_question_});
  questions_.try_emplace(last_question_, std::move(question));
}

void Resumes::SendTakeOver(const Session& session, Question&& question) {
  const absl::Status sent =
      takeovers_.Begin(session, question.known, question.reclaims, {++last_question_});
  if (!sent.ok()) return NoteFailure(session, sent);
  questions_.try_emplace(last_question_, std::move(question));
}

void Resumes::OnMissing(const Session& session, Question&& asked) {
  const std::optional<ValidGrant>& valid = asked.known.valid;
  if (valid.has_value() && (*session.resuming)->from_other_store) {
    return NoteLost(session, asked.known, LossReason::kOtherStore);
  }
  if (valid.has_value() && valid->token > 0 && !std::exchange(asked.reclaims, true)) {
    return SendTakeOver(session, std::move(asked));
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
  const bool still_asks = session != nullptr && !session->ending && *session->resuming != nullptr &&
                          session->channel == asked->channel;
  return still_asks ? session : nullptr;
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
  const auto hold = takeovers_.Finish(question, session, asked.known, sent, reply);
  if (session == nullptr) return;
  if (!hold.ok()) {
    NoteFailure(*session, hold.status());
  } else if (*hold == nullptr) {
    OnMissing(*session, std::move(asked));
  } else {
    Ask(*session, std::move(asked.known));  // it is this daemon's now
  }
  TellWhenKnown(*session);
}

void Resumes::Keep(const Session& session, const Hold& hold) {
  NoteKept(session, hold);
  TellWhenKnown(session);
}

void Resumes::NoteKept(const Session& session, const Hold& hold) {
  Resuming& resuming = *session.resuming.mine();
  resuming.answer.kept.push_back(GrantOf(hold, resuming.received));
  --resuming.unanswered;
}

void Resumes::NoteLost(const Session& session, const KnownHold& known, LossReason reason) {
  Resuming& resuming = *session.resuming.mine();
  resuming.answer.lost.push_back(Lost{known.name, known.owner, known.hold_id, 0, reason});
  --resuming.unanswered;
}

void Resumes::NoteFailure(const Session& session, const absl::Status& why) {
  Resuming& resuming = *session.resuming.mine();
  resuming.failure = why;
  --resuming.unanswered;
}

void Resumes::TellWhenKnown(const Session& session) {
  if (session.resuming.mine()->unanswered > 0) return;
  const std::unique_ptr<Resuming> resuming = std::exchange(session.resuming.mine(), nullptr);
  if (resuming->failure.ok()) {
    return outbox_.Send(session.channel, std::move(resuming->answer));
  }
  // It may come again, here or elsewhere, and has its reconnect_grace for that.
  outbox_.Send(session.channel, EndStream{resuming->failure});
  sessions_.NoteChannelGone(session);
  sessions_.Arm(session, session.direct != nullptr ? turn_.now : session.ends());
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
  if (session.ending) return;
  sessions_.BeginEnding(session, TakenOver(), /*leaves_holds=*/true);
  chores_.Begin({.kind = Chore::Kind::kEndSession, .session = session.id});
}

void Resumes::Handle(const Resumed& command) {
  const Session* const session = sessions_.OfChannel(command.channel);
  if (session == nullptr || session->ending) return;
  chores_.Begin({.kind = Chore::Kind::kResumed,
                 .session = session->id,
                 .caller = {{command.channel, 0}, turn_.now}});
}

bool Resumes::ForgetMore(Chore& chore) {
  const uint64_t channel = chore.caller.to.channel;
  const Session* const session = sessions_.OfChannel(channel);
  if (session == nullptr || session->ending) return false;
  const IdList& records = chore.phase == 0   ? *session->waiters
                          : chore.phase == 1 ? *session->sets
                                             : *session->holds;
  const auto it = records.lower_bound(chore.next);
  if (it == records.end()) {
    chore.next = 0;
    return ++chore.phase < 3;
  }
  const LocalId id = *it;
  chore.next = id + 1;
  if (chore.phase == 0) {
    queue_.ForgetEarlierStreams(*queue_.Find(id), channel);
  } else if (chore.phase == 1) {
    sets_.ForgetEarlierStreams(id, channel);
  } else if (const Hold& hold = *holds_.Find(id);
             *hold.told_to < channel && !hold.partial && !hold.being_released()) {
    holds_.GiveBack(hold);
  }
  return true;
}

}  // namespace holdfast::engine
