// SPDX-License-Identifier: Apache-2.0
#include "src/engine/requests/acquires.h"

#include <algorithm>
#include <utility>

#include "src/base/limits.h"
#include "src/base/lock_modes.h"
#include "src/base/status.h"
#include "src/engine/api/stored_note.h"
#include "src/engine/api/validate.h"
#include "src/engine/records/job_telemetry.h"
#include "src/engine/records/key_holders.h"

namespace holdfast::engine {

HoldTimes TimesOf(std::optional<absl::Duration> lease, std::optional<absl::Duration> max_hold,
                  const Session* session, const EngineOptions& options) {
  HoldTimes times;
  // The default without a session is fixed, because callers time their own renewals by it.
  times.lease =
      lease.value_or(session != nullptr ? session->default_lease()
                                        : std::min(limits::kDefaultLease, options.max_lease));
  times.max_hold = max_hold.value_or(options.default_max_hold);
  if (times.max_hold == absl::ZeroDuration()) times.max_hold = absl::InfiniteDuration();
  if (times.max_hold == absl::InfiniteDuration()) return times;
  // The safety margin of a much longer lease would use up the whole max hold.
  const absl::Duration margin = SafetyMargin(times.lease);
  if (times.max_hold < margin + margin) times.lease = times.max_hold;
  return times;
}

namespace {

// A wait that may end before the store has responded.
constexpr absl::Duration kShortWait = absl::Seconds(1);

bool IsHeldBy(const Key& key, const SharedText& owner) {
  return std::any_of(key.holds.begin(), key.holds.end(), [&](const Hold* hold) {
    return hold->owner == owner && !hold->lost && !hold->partial && !hold->being_released();
  });
}

absl::Status CheckWaitedBefore(const Acquire& command, const Session* session) {
  if (command.waited_before == absl::ZeroDuration()) return absl::OkStatus();
  if (session != nullptr && session->resumable()) return absl::OkStatus();
  return Fail(Reason::kInvalidField, "waited_before",
              "waited_before may be set only in a resumable session");
}

}  // namespace

void Acquires::Handle(Acquire&& asked) {
  auto waiter = std::make_unique<Waiter>();
  waiter->command = std::move(asked);
  Acquire& command = waiter->command;
  const ReplyTo reply_to = command.head.reply_to;
  Session* session = nullptr;
  absl::Status valid = ctx_.sessions.OfStream(reply_to, &command.session_id, &session);
  const bool on_stream = session != nullptr;
  if (valid.ok()) valid = Validate(command, on_stream, ctx_.options);
  if (valid.ok()) valid = ctx_.sessions.ForCommand(command.session_id, &session);
  if (valid.ok()) valid = CheckWaitedBefore(command, session);
  if (!valid.ok()) return ctx_.outbox.RefuseAcquire(command.name.ns, reply_to, valid);

  waiter->callers.push_back(Caller{reply_to, command.head.received});
  waiter->session = session == nullptr ? 0 : session->id;
  const absl::Status reentry = NoteReentry(session, command.name, command.owner);
  if (!command.command_id.empty() && WasRunBefore(on_stream, waiter.get())) return;
  if (!reentry.ok()) return ctx_.outbox.RefuseAcquire(command.name.ns, reply_to, reentry);
  if (on_stream && MayBeCounted(*session, command)) {
    // Only the store knows. A refusal or a timeout before its response would leak the count.
    if (command.head.received + command.wait < ctx_.now + kShortWait) {
      command.wait = absl::ZeroDuration();
    }
  } else if (!waiter->replay_only) {
    const absl::Status admitted = Admit(command.head, command.name.ns, 1);
    if (!admitted.ok()) return RecordJobRefusal(command, command.name, session, admitted, ctx_);
  }
  AppendTraceparent(command.traceparent, command.note);
  waiter->owner_is_new = command.owner.empty();
  if (waiter->owner_is_new) command.owner = ctx_.ids->NewId();
  // After a resume the command may be one that another daemon has run. Of any other, this daemon's
  // log would know.
  waiter->holds_nothing =
      waiter->owner_is_new ||
      (on_stream && (command.new_owner || (command.owner_is_derived && !session->resumed())));
  waiter->may_be_granted =
      on_stream && !session->confirmed() && !command.command_id.empty() && !waiter->holds_nothing;
  const HoldTimes times = TimesOf(command.lease, command.max_hold, session, ctx_.options);
  waiter->lease = times.lease;
  waiter->max_hold = times.max_hold;
  waiter->deadline = command.head.received + command.wait;
  waiter->op_id = ctx_.OpIdOf("a", command.command_id);
  Start(std::move(waiter));
}

absl::Status Acquires::Admit(const CommandHead& head, const SharedText& ns, size_t keys) {
  if (!ctx_.draining && ctx_.policy == nullptr) return absl::OkStatus();
  absl::Status status = ctx_.draining ? Environment::Draining() : admission_.ChargeRate(head, keys);
  if (!status.ok()) ctx_.outbox.RefuseAcquire(ns, head.reply_to, status);
  return status;
}

absl::Status Acquires::NoteReentry(Session* session, const KeyName& name, const SharedText& owner) {
  if (session == nullptr || session->confirmed()) return absl::OkStatus();
  const Key* const key = ctx_.keys.Find(name);
  if (key == nullptr || Holds::Of(session->id, *key, owner) == nullptr) return absl::OkStatus();
  if (ctx_.sessions.NoteEarlyReentry(*session)) return absl::OkStatus();
  return absl::UnavailableError("the session was resumed twice with one secret; ping, then retry");
}

absl::Status Acquires::NoteReentries(Session* session, const AcquireAll& command) {
  absl::Status status;
  for (const auto& member : command.keys) {
    status.Update(NoteReentry(session, {command.ns, member.key}, command.owner));
  }
  return status;
}

bool Acquires::MayBeCounted(const Session& session, const Acquire& command) const {
  if (session.confirmed() || command.command_id.empty()) return false;
  const Key* const key = ctx_.keys.Find(command.name);
  const Hold* const hold = key == nullptr ? nullptr : Holds::Of(session.id, *key, command.owner);
  return hold != nullptr && hold->count > 1;
}

bool Acquires::WasRunBefore(bool on_stream, Waiter* waiter) {
  Acquire* const command = &waiter->command;
  const SharedText log_key = CommandLog::Key(
      retries_.ScopeOf(command->head, command->session_id, command->owner, on_stream),
      command->name, command->command_id);
  const uint64_t digest = DigestOf(*command);  // before any default is filled in, as a retry has it
  const Caller& caller = waiter->callers[0];
  const bool sessionless = command->session_id.empty();
  const Retries::Earlier earlier =
      retries_.OfAcquire(log_key, digest, caller, sessionless, !command->owner.empty());
  switch (earlier.kind) {
    case Retries::Earlier::Kind::kNone:
      waiter->log_key = log_key;
      waiter->digest = digest;
      return false;
    case Retries::Earlier::Kind::kAnswered:
      return true;
    case Retries::Earlier::Kind::kInProgress:
      queue_.Join(queue_.Get(earlier.in_progress.waiter), caller, caller.received + command->wait);
      return true;
    case Retries::Earlier::Kind::kInStore:
      waiter->replay_only = true;
      waiter->known_forgotten = !earlier.logged.has_value();
      if (earlier.logged.has_value()) {
        const Grant& grant = std::get<Grant>(earlier.logged->answer);
        command->owner = grant.owner;
        waiter->replayed_hold = grant.hold_id;
      }
      return false;
  }
  return false;
}

absl::Status Acquires::RoomFor(const Waiter& waiter, const Key& key) const {
  const Hold* hold = Holds::Of(waiter.session, key, waiter.command.owner);
  if (!ctx_.store_up && !waiter.waits()) return ctx_.StoreUnreachable();
  if (hold != nullptr && hold->lost) {
    return Fail(Reason::kLeaseExpired, "owner",
                "the owner's hold of this key was lost; stop working under it and send lost_ack "
                "before acquiring the key again");
  }
  return admission_.RoomToWait(waiter, key, queue_.shares(), /*reenters=*/hold != nullptr);
}

void Acquires::Start(std::unique_ptr<Waiter> owned) {
  Key& key = ctx_.keys.FindOrAdd(owned->command.name);
  owned->tenant = ctx_.tenants.Of(owned->command.head.principal);
  Session* const session = ctx_.sessions.Find(owned->session);
  owned->is_job = IsJob(owned->command, session);
  if (session != nullptr) {
    owned->epoch = session->epoch();
    owned->of_resumed_session = session->resumed();
  }
  if (const absl::Status room = RoomFor(*owned, key); !room.ok()) {
    ctx_.outbox.RefuseAcquire(key.name.ns, owned->callers[0].to, room);
    if (owned->is_whole_request()) RecordJobRefusal(owned->command, key.name, session, room, ctx_);
    return ctx_.agenda.NoteChange(key);
  }
  owned->reenters = owned->waits() && IsHeldBy(key, owned->command.owner);
  const Ordering ordering = owned->command.ordering;
  // Otherwise requests with a large limit would starve those with a small one.
  const bool default_fifo =
      ctx_.options.default_fifo || (ctx_.options.per_request_limits && owned->command.limit > 0);
  const bool fifo = ordering == Ordering::kDefault ? default_fifo : ordering == Ordering::kFifo;
  owned->order = queue_.OrderOf(*owned);
  if (fifo) owned->fifo_number = owned->order;
  const bool is_first = key.waiters().empty();
  const bool replay = owned->replay_only;
  Waiter& waiter = queue_.Add(std::move(owned), key, /*queued=*/!replay);
  if (!waiter.log_key.empty()) {
    ctx_.command_log.Begin(waiter.log_key, waiter.digest, InProgress{.waiter = waiter.id});
  }
  // A try-acquire does not wait for the key's backoff.
  if (!waiter.waits()) KeyRequests::Unblock(key);
  if (replay) return ctx_.requests.AddAttempt(waiter, AttemptKind::kReplay);
  if (is_first) return ctx_.requests.AddAttempt(waiter, AttemptKind::kTry);
  if (waiter.waits() && !queue_.BeginWait(waiter)) return;
  // Other waiters are in front, and only a holder of the key may pass them. An owner that holds
  // nothing still needs an attempt in three cases. Those in front may be about to get permits or
  // shared holds, and leave room. A FIFO waiter's position counts from when the store knows it. And
  // a try-acquire may be told "busy" only on the store's word.
  if (!waiter.holds_nothing || !RulesOf(waiter.command.mode).alone || waiter.fifo_number > 0 ||
      (!waiter.waits() && !WaitQueue::IsKnownBusy(waiter, ctx_.now))) {
    ctx_.requests.AddAttempt(waiter, AttemptKind::kProbe);
  } else if (waiter.waits()) {
    ctx_.publisher.PublishWaiting(waiter);
  } else {
    queue_.Respond(waiter, queue_.BusyResponse(waiter));
  }
}

}  // namespace holdfast::engine
