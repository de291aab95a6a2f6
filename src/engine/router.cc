// SPDX-License-Identifier: Apache-2.0
#include "src/engine/router.h"

#include <utility>

#include "src/engine/api/loss.h"

namespace holdfast::engine {
namespace {

// Before the next chore's turn.
constexpr size_t kStepsOfOne = 32;

template <typename... Cases>
struct Match : Cases... {
  using Cases::operator()...;
};
template <typename... Cases>
Match(Cases...) -> Match<Cases...>;

StoreOperation OperationOf(const Step& step) {
  if (step.take() != nullptr) return StoreOperation::kAcquire;
  return std::holds_alternative<PassOnStep>(step.what) ? StoreOperation::kOther
                                                       : StoreOperation::kRelease;
}

}  // namespace

void Router::Handle(Command&& command, BootTime now) {
  Begin(now);
  Parts& p = parts_;
  if (p.guard.Defers(command) || !p.guard.Admits(command)) return Finish();
  std::visit(Match{[&](Acquire&& c) { p.takes.Handle(std::move(c)); },
                   [&](AcquireAll&& c) { p.sets.Handle(std::move(c)); },
                   [&](Renew&& c) { p.renewals.Handle(c); },
                   [&](Release&& c) {
                     p.loss_reports.Observe(c);
                     p.releases.Handle(std::move(c));
                   },
                   [&](Undo&& c) { p.releases.Handle(c); },
                   [&](Feed&& c) { p.renewals.Handle(c); },
                   [&](LostAck&& c) {
                     p.loss_reports.Observe(c);
                     p.renewals.Handle(c);
                   },
                   [&](OpenSession&& c) { Open(std::move(c)); },
                   [&](Probe&& c) { p.health.Handle(std::move(c)); },
                   [&](Resumed&& c) {
                     p.resumes.Handle(c);
                     p.health.Report(c.channel);
                   },
                   [&](ConfirmResume&& c) {
                     p.resumes.Handle(c);
                     p.releases.Handle(c);
                   },
                   [&](Ping&& c) {
                     p.loss_reports.Observe(c);
                     p.health.Report(c.head.reply_to.channel);
                     p.session_life.Handle(c);
                   },
                   [&](Detach&& c) { p.session_life.Handle(c); },
                   [&](Cancel&& c) { p.session_life.Handle(c); },
                   [&](ChannelClosed&& c) {
                     p.quota_checks.OnChannelClosed(c.channel);
                     p.loss_reports.Observe(c);
                     p.health.Unsubscribe(c.channel);
                     p.session_life.Handle(c);
                   },
                   [&](SlowReader&& c) { p.session_life.Handle(c); },
                   [&](Inspect&& c) { p.inspection.Handle(std::move(c)); },
                   [&](List&& c) { p.inspection.Handle(std::move(c)); },
                   [&](Watch&& c) { p.watching.Handle(std::move(c)); },
                   [&](ListSessions&& c) { p.inspection.Handle(c); },
                   [&](CloseSession&& c) { p.operators.Handle(c); },
                   [&](ForceRelease&& c) { p.operators.Handle(c); },
                   [&](SetPolicy&& c) { p.revocations.Handle(std::move(c)); },
                   [&](Drain&& c) { p.drain.Handle(c); }},
             std::move(command));
  Finish();
}

void Router::OnStoreReply(StoreReply&& reply, BootTime now) {
  Begin(now);
  Parts& p = parts_;
  if (std::holds_alternative<StoreFailure>(reply.result)) ++p.turn.telemetry.store.errors;
  p.health.OnStoreReply();
  if (const std::optional<ForRenewal> renewal = ForRenewal::Of(reply.id)) {
    p.health.OnLeaseReply(reply);
    p.watchdog.OnRenewed(*renewal, reply);
    return Finish();
  }
  if (const Key* const key = p.outbox.TakeStep(reply.id)) {
    p.health.OnStepReply(*key, reply);
    OnStepAnswered(*key, reply);
    p.scheduler.SendQueued();
    return Finish();
  }
  std::optional<InFlight> asked = p.outbox.TakeInFlight(reply.id);
  if (!asked.has_value()) return;  // answered twice: the first counted
  const BootTime sent = asked->sent;
  const bool renews = std::holds_alternative<ForRenewalByHand>(asked->purpose);
  p.turn.telemetry.RecordLatency(renews ? StoreOperation::kRenew : StoreOperation::kOther, reply,
                                 sent, now);
  std::visit(Match{[&](ForSubscription& f) { p.wakeups.OnSubscribed(f.key, reply); },
                   [&](ForHolders& f) { p.deadlocks.OnHolders(f.key, sent, &reply); },
                   [&](ForRenewalByHand& f) {
                     if (f.hold == 0) p.sessionless.OnRenewal(f.sessionless, reply);
                     p.renewals.OnAnswer(std::move(f), sent, reply);
                   },
                   [&](ForCut& f) { p.outbox.ReplyAll(f.callers, LostStatus(f.loss)); },
                   [&](ForResume& f) { p.resumes.OnRenewed(f, sent, reply); },
                   [&](ForTakeOver& f) {
                     p.health.OnLeaseReply(reply);
                     p.resumes.OnTakenOver(f, sent, reply);
                   },
                   [&](ForProbe& f) { p.health.OnProbed(f, reply); },
                   [&](ForClose& f) { p.outbox.Send(f.channel, EndStream{}); },
                   [&](ForDetails& f) { p.resumes.OnDetails(f, reply); },
                   [&](ForLossProof& f) { p.loss_reports.OnChecked(f, reply); },
                   [&](ForInspect& f) { p.inspection.OnReport(f, &reply); },
                   [&](ForList& f) { p.inspection.OnPage(f, &reply); },
                   [&](ForForce& f) {
                     p.sessionless.OnForced(f, reply);
                     p.operators.OnForced(f, &reply);
                   },
                   [&](ForSessionless& f) { p.sessionless.OnChecked(f.hold, reply); },
                   [&](ForQuotaCheck& f) { p.quota_checks.OnChecked(f, reply); },
                   [&](ForWatch& f) { p.watching.OnAnswer(f.channel, reply); }},
             asked->purpose);
  Finish();
}

void Router::OnStepAnswered(const Key& key, StoreReply& reply) {
  const StepList answered = parts_.scheduler.TakeAnswered(key, reply);
  if (answered.empty()) return;
  const Step& step = answered.front();
  parts_.turn.telemetry.RecordLatency(OperationOf(step), reply, step.sent, parts_.turn.now);
  if (step.ref.session.empty()) parts_.sessionless.OnStep(step, reply);
  std::visit(Match{[&](const TakeStep&) { parts_.grants.OnAnswer(key, step, &reply); },
                   [&](const ReleaseStep&) { parts_.releases.OnReleased(key, step, reply); },
                   [&](const GiveBackStep&) {
                     parts_.loss_reports.OnGivenBack(step, reply);
                     parts_.releases.OnGivenBack(key, step, reply);
                   },
                   [&](const UndoStep&) { parts_.releases.OnGivenBack(key, step, reply); },
                   [&](const PassOnStep& passed) { parts_.places.OnPassedOn(key, passed, reply); }},
             step.what);
  parts_.scheduler.AfterAnswer(key, step);
}

void Router::OnStoreEvent(const StoreEvent& event, BootTime now) {
  Begin(now);
  switch (event.kind) {
    case StoreEvent::Kind::kUp:
      parts_.health.OnStoreChange(/*up=*/true);
      parts_.store_health.OnUp(event.window);
      parts_.watching.Resume();
      break;
    case StoreEvent::Kind::kDown:
      parts_.health.OnStoreChange(/*up=*/false);
      parts_.store_health.OnDown(event.detail);
      parts_.watching.Suspend();
      break;
    case StoreEvent::Kind::kWake:
      parts_.places.OnWake(event);
      break;
    case StoreEvent::Kind::kNews:
      parts_.watching.OnNews(event);
      break;
    case StoreEvent::Kind::kNewsMissed:
      parts_.watching.OnNewsMissed();
      break;
    case StoreEvent::Kind::kAudience:
      parts_.announcer.set_watched_elsewhere(event.watched);
      break;
    case StoreEvent::Kind::kForced:
      parts_.operators.OnForcedElsewhere(event);
      break;
    case StoreEvent::Kind::kForgot:
      parts_.store_health.OnForgot();
      break;
    case StoreEvent::Kind::kGrace:
      parts_.store_health.OnGrace(event.remaining);
      break;
  }
  Finish();
}

void Router::Advance(BootTime now) {
  Begin(now);
  steps_left_ = parts_.turn.options.steps_per_turn;
  for (size_t i = 0; i < parts_.turn.options.steps_per_turn; ++i) {
    const std::optional<Timer> timer = parts_.timers.TakeDue(now);
    if (!timer.has_value()) break;
    GoOff(*timer);
    SettleAgenda();
  }
  Finish();
}

void Router::GoOff(const Timer& timer) {
  switch (timer.kind) {
    case TimerKind::kSession:
      return parts_.session_life.OnTimer(timer.id);
    case TimerKind::kHold:
      return parts_.watchdog.OnTimer(timer.id);
    case TimerKind::kWaiter:
      return parts_.queue.OnTimer(timer.id);
    case TimerKind::kKey:
      return parts_.scheduler.OnTimer(timer.id);
    case TimerKind::kClaim:
      return parts_.places.OnClaimTimer(timer.id);
    case TimerKind::kSet:
      return parts_.sets.OnTimer(timer.id);
    case TimerKind::kDrain:
      return parts_.drain.OnTimer();
    case TimerKind::kSessionless:
      return parts_.sessionless.OnTimer();
    case TimerKind::kDeadlock:
      return parts_.deadlocks.OnTimer();
    case TimerKind::kHealth:
      return parts_.health.OnTimer(timer.id);
    case TimerKind::kClose:
      return parts_.operators.OnTimer();
  }
}

void Router::Finish() {
  SettleAgenda();
  DoChores();
  parts_.reclaims.Check();
  parts_.session_life.AfterHoldsEnded();
  OpenDeferred();
  parts_.drain.Check();
  parts_.health.NoteStoreRequests();
}

void Router::Open(OpenSession&& command) {
  const uint64_t channel = command.head.reply_to.channel;
  const bool reports_health = command.reports_health;
  parts_.session_life.Handle(std::move(command));
  if (reports_health) parts_.health.Subscribe(channel);
}

void Router::OpenDeferred() {
  while (std::optional<OpenSession> open = parts_.quota_checks.TakeReady()) {
    Command command = *std::move(open);
    if (!parts_.guard.Admits(command)) continue;
    Open(std::get<OpenSession>(std::move(command)));
  }
}

void Router::SettleAgenda() {
  std::deque<Reply>& set_answers = parts_.agenda.set_answers();
  while (true) {
    if (const Agenda::DueKey due = parts_.agenda.TakeKey(); due.key != nullptr) {
      parts_.scheduler.Settle(due);
    } else if (!set_answers.empty()) {
      Reply reply = std::move(set_answers.front());
      set_answers.pop_front();
      parts_.sets.OnAnswer(std::move(reply));
    } else {
      return;
    }
  }
}

void Router::DoChores() {
  while (!parts_.chores.empty() && steps_left_ > 0) {
    Chore chore = parts_.chores.Take();
    bool unfinished = true;
    for (size_t i = 0; i < kStepsOfOne && unfinished && steps_left_ > 0; ++i) {
      --steps_left_;
      unfinished = DoStep(chore);
      SettleAgenda();
    }
    if (unfinished) parts_.chores.GiveBack(std::move(chore));
  }
}

bool Router::DoStep(Chore& chore) {
  switch (chore.kind) {
    case Chore::Kind::kEndSession:
      return parts_.session_life.EndMore(chore);
    case Chore::Kind::kCloseSession:
      return parts_.operators.CloseMore(chore);
    case Chore::Kind::kResumed:
      return parts_.resumes.ForgetMore(chore);
    case Chore::Kind::kWakeKeys:
    case Chore::Kind::kStoreUp:
      return parts_.store_health.WakeMore(chore);
    case Chore::Kind::kReclaim:
      return parts_.store_health.ReclaimOneHold(chore);
    case Chore::Kind::kStoreDown:
      return parts_.store_health.FailOneKey(chore);
    case Chore::Kind::kReportHealth:
      return parts_.health.ReportMore(chore);
    case Chore::Kind::kRevoke:
      return parts_.revocations.RevokeMore(chore);
    case Chore::Kind::kDrain:
      return parts_.drain.DrainMore(chore);
    case Chore::Kind::kDrainHolds:
      return parts_.drain.LoseOneHold(chore);
  }
  return false;
}

}  // namespace holdfast::engine
