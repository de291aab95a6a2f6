// SPDX-License-Identifier: Apache-2.0
#include "src/engine/session/resumes.h"

#include <algorithm>
#include <utility>

#include "src/base/check.h"
#include "src/base/limits.h"
#include "src/base/status.h"
#include "src/engine/api/errors.h"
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
  if (!hold.details->max_hold_end.is_infinite()) {
    grant.max_hold_remaining =
        std::max(hold.details->max_hold_end - received, absl::ZeroDuration());
  }
  return grant;
}

// Bounds what a client says of a hold's age, so that the time of its grant stays in range.
constexpr absl::Duration kMaxReportedAge = absl::Hours(24 * 3650);

absl::Duration LeaseOf(const KnownHold& known, const Session& session, const Environment& env) {
  return std::min(std::max(known.lease.value_or(session.default_lease()), limits::kMinLease),
                  env.options.max_lease);
}

AcquireOp TakeOverOp(const Session& session, const KnownHold& known, bool reclaims,
                     const Environment& env) {
  AcquireOp op;
  op.hold = session.Ref(known.name, known.owner, known.hold_id);
  op.operation = operation::TakeOver{};
  op.terms() = {.mode = known.mode, .limit = known.limit};
  op.lease = LeaseOf(known, session, env);
  if (!reclaims) return op;
  const ValidGrant& grant = *known.valid;
  op.operation = operation::Reclaim{grant.token, std::max(known.count, 1U)};
  if (grant.max_hold_remaining != absl::InfiniteDuration()) {
    op.max_hold = std::clamp(grant.max_hold_remaining, absl::Milliseconds(1), limits::kMaxMaxHold);
  }
  FillTerms(known, env.options, op);
  op.held_for = std::clamp(grant.held_for, absl::ZeroDuration(), kMaxReportedAge);
  return op;
}

// Whether a release or an undo is pending that may end the hold. A takeover must not overtake it.
bool HasPendingRelease(const Key* key, const Session& session, const KnownHold& known) {
  return key != nullptr &&
         std::ranges::any_of(key->requests().list, [&](const KeyRequest& request) {
           return IsRelease(request) && request.ref.owner == known.owner &&
                  request.ref.session == session.session_id;
         });
}

LossReason RememberedLoss(const Session& session, const SharedText& hold_id) {
  const auto found = session.losses.find(hold_id);
  return found != session.losses.end() ? found->second : LossReason::kLeaseExpired;
}

}  // namespace

void Resumes::Handle(OpenSession command) {
  std::vector<KnownHold> known = std::move(command.known);
  for (KnownHold& hold : known) hold.min_hold = std::min(hold.min_hold, limits::kMaxMinHold);
  const BootTime received = command.head.received;
  const bool from_other_store = command.from_other_store;
  Session* session = ctx_.sessions.LatestNamed(command.session_id);
  const uint64_t channel = command.head.reply_to.channel;
  const uint64_t presented = command.earlier_epoch;
  if (session != nullptr && session->epochs.IsStale(presented))
    return ctx_.outbox.Send(channel, EndStream{EndStatus(EndCause::kSuperseded)});
  const bool returns = session != nullptr && session->epochs.IsOwn(presented);
  if (returns && session->ending() && !session->holds.empty() && session->confirmed()) {
    return ctx_.outbox.Send(channel,
                            EndStream{Fail(Reason::kSessionExpired, "resume.session_id",
                                           "the session has just ended, with all its holds")});
  }
  if (returns && !session->ending()) {
    // Of two attempts with one secret, the first may be the live one. Then its client tries again.
    const absl::Status why =
        !session->epochs.IsRepeated(presented)
            ? EndStatus(EndCause::kSuperseded)
            : absl::UnavailableError(
                  "another attempt to resume this session has arrived; resume again");
    if (session->channel() != 0) ctx_.outbox.Send(session->channel(), EndStream{why});
    ctx_.sessions.Attach(*session, command);
  } else {
    if (session != nullptr) Leave(*session);
    session = &ctx_.sessions.Open(std::move(command));
  }
  CheckAll(*session, std::move(known), received, from_other_store);
}

void Resumes::Handle(const ConfirmResume& command) {
  Session* const session = ctx_.sessions.OfChannel(command.channel);
  if (session == nullptr || session->ending() || session->confirmed()) return;
  ctx_.sessions.Confirm(*session);
  for (const LocalId id : session->holds) watchdog_.RenewNow(holds_.Get(id));
}

ResumeProgress& Resumes::ProgressOf(Session& session) {
  return NotNull(std::get_if<session_state::Resuming>(&session.state)).progress;
}

void Resumes::CheckAll(Session& session, std::vector<KnownHold> known, BootTime received,
                       bool from_other_store) {
  ProgressOf(session) = {.received = received,
                         .unanswered = known.size(),
                         .opened = session.Describe(),
                         .from_other_store = from_other_store,
                         .failure = {}};
  for (const LocalId id : session.holds) holds_.Get(id).client_count = 0;
  for (KnownHold& one : known) CheckHold(session, std::move(one));
  for (const LocalId id : session.holds) {
    Hold& hold = holds_.Get(id);
    // A renewal in flight has the previous epoch, so its failure means nothing.
    if (hold.renewal.in_flight) watchdog_.RenewNow(hold);
    // The client could not feed a hold whose grant it has not received.
    if (hold.notified_channel < session.channel()) holds_.Feed(hold);
  }
  RespondIfComplete(session);
}

void Resumes::CheckHold(Session& session, KnownHold known) {
  Hold* const hold = holds_.Named(known.hold_id);
  const LossReason remembered = RememberedLoss(session, known.hold_id);
  const bool allowed = ctx_.Allows(session.principal, Action::kAcquire, known.name);
  if (hold != nullptr) {
    const bool is_its = hold->session == &session && hold->owner == known.owner &&
                        hold->key->name == known.name && !hold->partial;
    if (!is_its) return NoteLost(session, known, remembered);
    const bool was_here = hold->notified_channel != 0;
    Outbox::NoteNotified(*hold, session.channel());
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
    if (uninterrupted && known.valid.has_value() && ctx_.now < ValidUntil(*hold)) {
      return NoteKept(session, *hold);
    }
  } else if (IsRevocation(remembered) || session.closing) {
    return NoteLost(session, known, session.closing ? LossReason::kSessionClosed : remembered);
  } else if (!allowed) {
    return NoteLost(session, known, LossReason::kForced);  // it is not taken over, so it runs out
  }
  HoldCheck check{session.id, session.channel(), std::move(known)};
  if (hold == nullptr) return SendTakeOver(session, std::move(check));
  ctx_.outbox.Request(RenewOpFor(*hold, ctx_), ForResume{++last_check_});
  checks_.try_emplace(last_check_, std::move(check));
}

absl::Status Resumes::CheckTakeOver(const Session& session, const KnownHold& known) const {
  if (!ctx_.store_up) return ctx_.StoreUnreachable();
  if (HasPendingRelease(ctx_.keys.Find(known.name), session, known)) {
    return absl::UnavailableError("a release of this session is in progress; resume again");
  }
  return absl::OkStatus();
}

void Resumes::SendTakeOver(Session& session, HoldCheck&& check) {
  absl::Status status = CheckTakeOver(session, check.known);
  if (status.ok()) status = admission_.BeginTakeOver(session);
  if (!status.ok()) return NoteFailure(session, status);
  ctx_.outbox.Request(TakeOverOp(session, check.known, check.reclaims, ctx_),
                      ForTakeOver{++last_check_});
  check.takes_over = true;
  checks_.try_emplace(last_check_, std::move(check));
}

std::vector<LocalId> Resumes::TakeoversInFlight() const {
  std::vector<LocalId> sessions;
  for (const auto& [number, check] : checks_) {
    if (check.takes_over) sessions.push_back(check.session);
  }
  return sessions;
}

void Resumes::OnMissing(Session& session, HoldCheck&& check) {
  const std::optional<ValidGrant>& valid = check.known.valid;
  if (valid.has_value() && ProgressOf(session).from_other_store) {
    return NoteLost(session, check.known, LossReason::kOtherStore);
  }
  if (valid.has_value() && valid->token > 0 && !std::exchange(check.reclaims, true)) {
    return SendTakeOver(session, std::move(check));
  }
  if (valid.has_value() && !session.losses.contains(check.known.hold_id)) {
    reports_.ReportMissing(session, check.known);
  }
  NoteLost(session, check.known, RememberedLoss(session, check.known.hold_id));
}

void Resumes::CheckIfRevoked(const Hold& hold, HoldCheck&& check) {
  AcquireOp read;
  read.hold = hold.ref();
  read.lease = hold.lease();
  read.operation = operation::TakeOver{};
  ctx_.outbox.Request(std::move(read), ForResume{++last_check_});
  checks_.try_emplace(last_check_, std::move(check));
}

Session* Resumes::TakeCompleted(uint64_t number, HoldCheck* check) {
  const auto found = checks_.find(number);
  CheckInvariant(found != checks_.end());
  *check = std::move(found->second);
  checks_.erase(found);
  Session* const session = ctx_.sessions.Find(check->session);
  const auto* const resuming =
      session == nullptr ? nullptr : session->as<session_state::Resuming>();
  return resuming != nullptr && resuming->channel == check->channel ? session : nullptr;
}

void Resumes::OnRenewed(const ForResume& asked, BootTime sent, const StoreReply& reply) {
  HoldCheck check;
  Session* const session = TakeCompleted(asked.check, &check);
  Hold* const hold = holds_.Named(check.known.hold_id);
  if (const auto* renewed = std::get_if<Renewed>(&reply.result)) {
    const bool is_held = hold != nullptr && !hold->lost && watchdog_.Extend(*hold, sent, *renewed);
    if (session == nullptr) return;
    // A revocation moves the max hold to the end of the lease, which may be a small step.
    const bool ends = renewed->lease_remaining >= renewed->max_hold_remaining;
    if (is_held && (ends || hold->at_max_hold())) return CheckIfRevoked(*hold, std::move(check));
    if (is_held) return Keep(*session, *hold);
    NoteLost(*session, check.known, RememberedLoss(*session, check.known.hold_id));
    return RespondIfComplete(*session);
  }
  if (session == nullptr) return;
  if (const auto* stored = std::get_if<Granted>(&reply.result)) {
    if (hold != nullptr && !hold->lost) {
      if (!stored->revoked.has_value()) return Keep(*session, *hold);
      holds_.Lose(*hold, *stored->revoked, /*gone=*/false);
    }
    NoteLost(*session, check.known, RememberedLoss(*session, check.known.hold_id));
    return RespondIfComplete(*session);
  }
  if (!std::holds_alternative<HoldGone>(reply.result)) {
    const auto* failure = std::get_if<StoreFailure>(&reply.result);
    NoteFailure(*session, failure == nullptr ? ctx_.StoreUnreachable() : StatusOf(*failure));
    return RespondIfComplete(*session);
  }
  // The store has lost data, and the hold is about to be reclaimed.
  if (hold != nullptr && MayBeForgotten(*hold, ctx_)) {
    NoteFailure(*session, ctx_.InGrace());
    return RespondIfComplete(*session);
  }
  if (hold != nullptr) holds_.LoseMissing(*hold, std::get<HoldGone>(reply.result));
  NoteLost(*session, check.known, RememberedLoss(*session, check.known.hold_id));
  RespondIfComplete(*session);
}

void Resumes::OnTakenOver(const ForTakeOver& asked, BootTime sent, const StoreReply& reply) {
  HoldCheck check;
  Session* const session = TakeCompleted(asked.check, &check);
  admission_.EndTakeOver(check.session);
  const auto* const grace = std::get_if<InGrace>(&reply.result);
  if (grace != nullptr) ctx_.NoteGraceResponse(grace->remaining, sent);
  // The hold gets no record: the next resume takes it over again, or it expires.
  if (session == nullptr) return;
  if (grace != nullptr) {
    NoteFailure(*session, ctx_.InGrace());
  } else if (const auto* failure = std::get_if<StoreFailure>(&reply.result)) {
    NoteFailure(*session, StatusOf(*failure));
  } else if (const auto* granted = std::get_if<Granted>(&reply.result)) {
    // The lease counts from the request. After a stall of the store it would seem to end before
    // its first renewal, although the store still has the hold.
    const bool is_stale = granted->lease_remaining < 2 * (ctx_.now - sent);
    if (is_stale && ctx_.now - sent > kStalledTakeOver) {
      SendTakeOver(*session, std::move(check));
    } else {
      RecordTakeOver(*session, check.known, *granted, sent);
      CheckHold(*session, std::move(check.known));
    }
  } else {
    OnMissing(*session, std::move(check));
  }
  RespondIfComplete(*session);
}

void Resumes::RecordTakeOver(Session& session, const KnownHold& known, const Granted& granted,
                             BootTime sent) {
  const Hold& hold = grants_.OnTakenOver(session, ctx_.keys.FindOrAdd(known.name), known,
                                         LeaseOf(known, session, ctx_), granted, sent);
  // A report on a crowded key is large, and busy responses then come from the store anyway.
  if (hold.key->holds.size() <= limits::kMaxHoldersInAnswer) {
    ctx_.outbox.Request(InspectOp{hold.key->name}, ForDetails{hold.id});
  }
}

void Resumes::OnDetails(const ForDetails& asked, const StoreReply& reply) {
  Hold* const hold = holds_.Find(asked.hold);
  const auto* report = std::get_if<KeyReport>(&reply.result);
  if (hold == nullptr || report == nullptr) return;
  for (const HolderState& stored : report->holders) {
    if (stored.hold_id == hold->hold_id) holds_.CopyStoredDetails(*hold, stored);
  }
}

void Resumes::Keep(Session& session, const Hold& hold) {
  NoteKept(session, hold);
  RespondIfComplete(session);
}

void Resumes::NoteKept(Session& session, const Hold& hold) {
  ResumeProgress& resuming = ProgressOf(session);
  resuming.opened.kept.push_back(GrantOf(hold, resuming.received));
  --resuming.unanswered;
}

void Resumes::NoteLost(Session& session, const KnownHold& known, LossReason reason) {
  ResumeProgress& resuming = ProgressOf(session);
  resuming.opened.lost.push_back(Lost{known.name, known.owner, known.hold_id, 0, reason});
  --resuming.unanswered;
}

void Resumes::NoteFailure(Session& session, const absl::Status& why) {
  ResumeProgress& resuming = ProgressOf(session);
  resuming.failure = why;
  --resuming.unanswered;
}

void Resumes::RespondIfComplete(Session& session) {
  ResumeProgress& progress = ProgressOf(session);
  if (progress.unanswered > 0) return;
  if (progress.failure.ok()) {
    ctx_.outbox.Send(session.channel(), std::move(progress.opened));
    return ctx_.sessions.NoteOpened(session);
  }
  // The client may resume again, here or elsewhere, within its reconnect grace.
  ctx_.outbox.Send(session.channel(), EndStream{progress.failure});
  ctx_.sessions.NoteChannelGone(session);
  ctx_.sessions.Arm(session, session.terms.direct() != nullptr ? ctx_.now : session.ends());
}

void Resumes::Leave(Session& session) {
  while (!session.holds.empty()) {
    Hold& hold = holds_.Get(*session.holds.begin());
    if (hold.partial) {
      holds_.CleanUp(hold);
    } else {
      holds_.Abandon(hold);
    }
  }
  if (session.ending()) return;
  ctx_.sessions.BeginEnding(session, EndCause::kSuperseded);
  ctx_.tasks.Begin({.kind = DeferredTask::Kind::kEndSession, .session = session.id});
}

void Resumes::Handle(const Resumed& command) {
  const Session* const session = ctx_.sessions.OfChannel(command.channel);
  if (session == nullptr || session->ending()) return;
  ctx_.tasks.Begin({.kind = DeferredTask::Kind::kResumed,
                    .session = session->id,
                    .caller = {{command.channel, 0}, ctx_.now},
                    .phase = DeferredTask::Phase::kWaiters});
}

bool Resumes::ContinueCleanup(DeferredTask& task) {
  const uint64_t channel = task.caller.to.channel;
  const Session* const session = ctx_.sessions.OfChannel(channel);
  if (session == nullptr || session->ending()) return false;
  using enum DeferredTask::Phase;
  const IdList& records = task.phase == kWaiters ? session->waiters
                          : task.phase == kSets  ? session->sets
                                                 : session->holds;
  const auto it = records.lower_bound(task.next);
  if (it == records.end()) {
    return task.phase != kHolds && task.Enter(task.phase == kWaiters ? kSets : kHolds);
  }
  const LocalId id = *it;
  task.next = id + 1;
  if (task.phase == kWaiters) {
    queue_.ForgetEarlierStreams(queue_.Get(id), channel);
  } else if (task.phase == kSets) {
    sets_.ForgetEarlierStreams(id, channel);
  } else if (Hold& hold = holds_.Get(id);
             hold.notified_channel < channel && !hold.partial && !hold.being_released()) {
    holds_.CleanUp(hold);
  }
  return true;
}

}  // namespace holdfast::engine
