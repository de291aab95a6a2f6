// SPDX-License-Identifier: Apache-2.0
#include "src/engine/engine.h"

#include <utility>

#include "src/engine/api/errors.h"
#include "src/engine/invariants.h"
#include "src/engine/parts.h"
#include "src/engine/records/hold_telemetry.h"
#include "src/engine/records/key_holders.h"

namespace holdfast::engine {
namespace {

// How many steps one deferred task runs before the next task gets its turn.
constexpr size_t kStepsPerTask = 32;

template <typename... Cases>
struct Match : Cases... {
  using Cases::operator()...;
};
template <typename... Cases>
Match(Cases...) -> Match<Cases...>;

StoreOperation OperationOf(const KeyRequest& request) {
  if (request.attempt() != nullptr) return StoreOperation::kAcquire;
  return std::holds_alternative<PassOn>(request.what) ? StoreOperation::kOther
                                                      : StoreOperation::kRelease;
}

void Open(Parts& p, OpenSession&& command) {
  const uint64_t channel = command.head.reply_to.channel;
  const bool reports_health = command.reports_health;
  p.lifecycle.Handle(std::move(command));
  if (reports_health) p.health.Subscribe(channel);
}

// Opens or refuses the sessions whose quota check is over.
void OpenDeferred(Parts& p) {
  while (std::optional<OpenSession> open = p.usage.TakeReady()) {
    Command command = *std::move(open);
    if (!p.authorizer.Admits(command)) continue;
    Open(p, std::get<OpenSession>(std::move(command)));
  }
}

void SettleAgenda(Parts& p) {
  std::deque<Reply>& set_responses = p.ctx.agenda.set_responses();
  while (true) {
    if (const Agenda::DueKey due = p.ctx.agenda.TakeKey(); due.key != nullptr) {
      p.scheduler.Settle(due);
    } else if (!set_responses.empty()) {
      Reply reply = std::move(set_responses.front());
      set_responses.pop_front();
      p.sets.OnReply(std::move(reply));
    } else {
      return;
    }
  }
}

// False: the task is done.
bool RunStep(Parts& p, DeferredTask& task) {
  switch (task.kind) {
    case DeferredTask::Kind::kEndSession:
      return p.lifecycle.ContinueEnd(task);
    case DeferredTask::Kind::kCloseSession:
      return p.operators.ContinueClose(task);
    case DeferredTask::Kind::kResumed:
      return p.resumes.ContinueCleanup(task);
    case DeferredTask::Kind::kWakeKeys:
    case DeferredTask::Kind::kStoreUp:
      return p.recovery.ContinueWake(task);
    case DeferredTask::Kind::kRenewWaiting:
      return p.watchdog.SendNextWaiting();
    case DeferredTask::Kind::kReclaim:
      return p.recovery.ContinueReclaim(task);
    case DeferredTask::Kind::kStoreDown:
      return p.recovery.ContinueFail(task);
    case DeferredTask::Kind::kReportHealth:
      return p.health.ContinueReport(task);
    case DeferredTask::Kind::kRevoke:
      return p.authorizer.ContinueRevoke(task);
    case DeferredTask::Kind::kDrain:
      return p.drainer.ContinueDrain(task);
    case DeferredTask::Kind::kDrainHolds:
      return p.drainer.ContinueLoseHolds(task);
  }
  return false;
}

void RunTasks(Parts& p) {
  while (!p.ctx.tasks.empty() && p.steps_left > 0) {
    DeferredTask task = p.ctx.tasks.Pop();
    bool unfinished = true;
    for (size_t i = 0; i < kStepsPerTask && unfinished && p.steps_left > 0; ++i) {
      --p.steps_left;
      unfinished = RunStep(p, task);
      SettleAgenda(p);
    }
    if (unfinished) p.ctx.tasks.Requeue(std::move(task));
  }
}

// Ends every input, and does the work that follows from it.
void Finish(Parts& p) {
  SettleAgenda(p);
  RunTasks(p);
  p.recovery.ReportIfReclaimed();
  p.lifecycle.AfterHoldsEnded();
  OpenDeferred(p);
  p.drainer.FinishIfIdle();
  p.health.NoteStoreRequests();
}

void OnTimer(Parts& p, const Timer& timer) {
  switch (timer.kind) {
    case TimerKind::kSession:
      return p.lifecycle.OnTimer(timer.id);
    case TimerKind::kHold:
      return p.watchdog.OnTimer(timer.id);
    case TimerKind::kWaiter:
      return p.queue.OnTimer(timer.id);
    case TimerKind::kKey:
      return p.scheduler.OnTimer(timer.id);
    case TimerKind::kClaim:
      return p.shared_queue.OnClaimTimer(timer.id);
    case TimerKind::kSet:
      return p.sets.OnTimer(timer.id);
    case TimerKind::kDrain:
      return p.drainer.OnTimer();
    case TimerKind::kSessionless:
      return p.usage.OnTimer();
    case TimerKind::kDeadlock:
      return p.deadlocks.OnTimer();
    case TimerKind::kHealth:
      return p.health.OnTimer(timer.id);
    case TimerKind::kClose:
      return p.operators.OnTimer();
  }
}

// The response to a KeyRequest.
void OnKeyReply(Parts& p, Key& key, StoreReply& reply) {
  const RequestList completed = p.scheduler.TakeCompleted(key, reply);
  if (completed.empty()) return;
  const KeyRequest& request = completed.front();
  p.ctx.telemetry.RecordLatency(OperationOf(request), reply, request.sent, p.ctx.now);
  if (request.ref.session.empty()) p.usage.OnKeyReply(request, reply);
  std::visit(Match{[&](const AcquireAttempt&) { p.grants.OnReply(key, request, &reply); },
                   [&](const ReleaseOne&) { p.releases.OnReleased(key, request, reply); },
                   [&](const Cleanup&) {
                     p.loss_reports.OnCleanup(request, reply);
                     p.releases.OnCleanup(key, request, reply);
                   },
                   [&](const UndoGrant&) { p.releases.OnCleanup(key, request, reply); },
                   [&](const PassOn& passed) { p.shared_queue.OnPassedOn(key, passed, reply); }},
             request.what);
  p.scheduler.AfterReply(key, request);
}

}  // namespace

Engine::Engine(EngineOptions options, IdSource* ids)
    : parts_(std::make_unique<Parts>(std::move(options), ids)) {}

Engine::~Engine() = default;

void Engine::Handle(Command&& command, BootTime now) {
  Parts& p = *parts_;
  p.ctx.now = now;
  if (p.authorizer.Defers(command) || !p.authorizer.Admits(command)) return Finish(p);
  std::visit(Match{[&](Acquire&& c) { p.acquires.Handle(std::move(c)); },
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
                   [&](OpenSession&& c) { Open(p, std::move(c)); },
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
                     p.lifecycle.Handle(c);
                   },
                   [&](Detach&& c) { p.lifecycle.Handle(c); },
                   [&](Cancel&& c) { p.lifecycle.Handle(c); },
                   [&](ChannelClosed&& c) {
                     p.usage.OnChannelClosed(c.channel);
                     p.loss_reports.Observe(c);
                     p.health.Unsubscribe(c.channel);
                     p.lifecycle.Handle(c);
                   },
                   [&](SlowReader&& c) { p.lifecycle.Handle(c); },
                   [&](Inspect&& c) { p.inspection.Handle(std::move(c)); },
                   [&](List&& c) { p.inspection.Handle(std::move(c)); },
                   [&](Watch&& c) { p.watches.Handle(std::move(c)); },
                   [&](ListSessions&& c) { p.inspection.Handle(c); },
                   [&](CloseSession&& c) { p.operators.Handle(c); },
                   [&](ForceRelease&& c) { p.operators.Handle(c); },
                   [&](SetPolicy&& c) { p.authorizer.Handle(std::move(c)); },
                   [&](Drain&& c) { p.drainer.Handle(c); }},
             std::move(command));
  Finish(p);
}

void Engine::OnStoreReply(StoreReply&& reply, BootTime now) {
  Parts& p = *parts_;
  p.ctx.now = now;
  if (std::holds_alternative<StoreFailure>(reply.result)) ++p.ctx.telemetry.store.errors;
  p.health.OnStoreReply();
  if (const std::optional<ForRenewal> renewal = ForRenewal::Of(reply.id)) {
    p.health.OnLeaseReply(reply);
    p.watchdog.OnRenewed(*renewal, reply);
    return Finish(p);
  }
  if (Key* const key = p.ctx.outbox.TakeKeyRequest(reply.id)) {
    p.health.OnKeyReply(*key, reply);
    OnKeyReply(p, *key, reply);
    p.scheduler.SendQueued();
    return Finish(p);
  }
  std::optional<InFlight> asked = p.ctx.outbox.TakeInFlight(reply.id);
  if (!asked.has_value()) return;  // a duplicate response
  const BootTime sent = asked->sent;
  const bool renews = std::holds_alternative<ForClientRenewal>(asked->purpose);
  p.ctx.telemetry.RecordLatency(renews ? StoreOperation::kRenew : StoreOperation::kOther, reply,
                                sent, now);
  std::visit(
      Match{[&](ForSubscription& f) { p.scheduler.OnSubscribed(f.key, reply); },
            [&](ForHolders& f) { p.deadlocks.OnHolders(f.key, sent, &reply); },
            [&](ForClientRenewal& f) {
              if (f.hold == 0) p.usage.OnRenewal(f.sessionless, reply);
              p.renewals.OnReply(std::move(f), sent, reply);
            },
            [&](ForLeaseRollback& f) { p.ctx.outbox.ReplyAll(f.callers, LostStatus(f.loss)); },
            [&](ForResume& f) { p.resumes.OnRenewed(f, sent, reply); },
            [&](ForTakeOver& f) {
              p.health.OnLeaseReply(reply);
              p.resumes.OnTakenOver(f, sent, reply);
            },
            [&](ForHealthProbe& f) { p.health.OnProbed(f, reply); },
            [&](ForClose& f) { p.ctx.outbox.Send(f.channel, EndStream{}); },
            [&](ForDetails& f) { p.resumes.OnDetails(f, reply); },
            [&](ForLossProof& f) { p.loss_reports.OnChecked(f, reply); },
            [&](ForInspect& f) { p.inspection.OnReport(f, &reply); },
            [&](ForList& f) { p.inspection.OnPage(f, &reply); },
            [&](ForForce& f) {
              p.usage.OnForced(f, reply);
              p.operators.OnForced(f, &reply);
            },
            [&](ForSessionless& f) { p.usage.OnChecked(f.hold, reply); },
            [&](ForQuotaCheck& f) { p.usage.OnChecked(f, reply); },
            [&](ForWatch& f) { p.watches.OnReply(f.channel, reply); }},
      asked->purpose);
  Finish(p);
}

void Engine::OnStoreEvent(const StoreEvent& event, BootTime now) {
  Parts& p = *parts_;
  p.ctx.now = now;
  switch (event.kind) {
    case StoreEvent::Kind::kUp:
      p.health.OnStoreChange(/*up=*/true);
      p.recovery.OnUp(event.window);
      p.watches.Resume();
      break;
    case StoreEvent::Kind::kDown:
      p.health.OnStoreChange(/*up=*/false);
      p.recovery.OnDown(event.detail);
      p.watches.Suspend();
      break;
    case StoreEvent::Kind::kWake:
      p.shared_queue.OnWake(event);
      break;
    case StoreEvent::Kind::kContended:
      if (Key* const key = p.ctx.keys.Find(event.name)) NoteContended(*key, now + event.remaining);
      break;
    case StoreEvent::Kind::kNews:
      p.watches.OnEvent(event);
      break;
    case StoreEvent::Kind::kNewsMissed:
      p.watches.OnGap();
      break;
    case StoreEvent::Kind::kAudience:
      p.ctx.publisher.set_watched_elsewhere(event.watched);
      break;
    case StoreEvent::Kind::kForced:
      p.operators.OnForcedElsewhere(event);
      break;
    case StoreEvent::Kind::kForgot:
      p.recovery.OnDataLoss();
      break;
    case StoreEvent::Kind::kGrace:
      p.recovery.OnGrace(event.remaining);
      break;
    case StoreEvent::Kind::kPartialStall:
      p.recovery.OnPartialStall(event.stalled);
      break;
  }
  Finish(p);
}

void Engine::Advance(BootTime now) {
  Parts& p = *parts_;
  p.ctx.now = now;
  p.steps_left = p.ctx.options.steps_per_turn;
  for (size_t i = 0; i < p.ctx.options.steps_per_turn; ++i) {
    const std::optional<Timer> timer = p.ctx.timers.TakeDue(now);
    if (!timer.has_value()) break;
    OnTimer(p, *timer);
    SettleAgenda(p);
  }
  Finish(p);
}

BootTime Engine::NextDeadline() const {
  return parts_->ctx.tasks.empty() ? parts_->ctx.timers.Next() : BootTime();
}

Output Engine::TakeOutput() {
  Output out;
  TakeOutput(&out);
  return out;
}

void Engine::TakeOutput(Output* out) { parts_->ctx.outbox.TakeOutput(out); }

EngineStatus Engine::status() const {
  const Parts& parts = *parts_;
  return EngineStatus{parts.ctx.store_up,          parts.ctx.grace_until,
                      parts.ctx.draining,          parts.ctx.sessions.all().size(),
                      parts.holds.all().size(),    parts.queue.all().size(),
                      parts.ctx.timers.is_behind()};
}

const Telemetry& Engine::telemetry() const { return parts_->ctx.telemetry; }

std::optional<SessionPresence> Engine::FindSession(const SharedText& session_id) const {
  const Session* const session = parts_->ctx.sessions.LatestNamed(session_id);
  if (session == nullptr) return std::nullopt;
  return SessionPresence{session->client, session->channel() != 0 && !session->ending()};
}

std::vector<KeyWaiters> Engine::LongestWaits(absl::Duration at_least, BootTime now) const {
  return parts_->inspection.LongestWaits(at_least, now);
}

std::vector<HistoryEvent> Engine::SomeHolds(size_t count) const {
  std::vector<HistoryEvent> grants;
  for (const auto& [id, hold] : parts_->holds.all()) {
    if (count-- == 0) break;
    if (hold->partial || hold->end_recorded) continue;
    grants.push_back(GrantEventOf(*hold));
    grants.back().client = hold->session->client;
  }
  return grants;
}

std::optional<std::string> Engine::FindInconsistency() const {
  return engine::FindInconsistency(*parts_);
}

}  // namespace holdfast::engine
