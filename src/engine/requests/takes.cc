// SPDX-License-Identifier: Apache-2.0
#include "src/engine/requests/takes.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"
#include "src/base/lock_modes.h"
#include "src/base/status.h"
#include "src/engine/api/stored_note.h"
#include "src/engine/api/validate.h"
#include "src/engine/records/key_holders.h"

namespace holdfast::engine {

Terms TermsOf(std::optional<absl::Duration> lease, std::optional<absl::Duration> max_hold,
              const Session* session, const EngineOptions& options) {
  Terms terms;
  // The default without a session is fixed, because callers time their own renewals by it.
  terms.lease =
      lease.value_or(session != nullptr ? session->default_lease()
                                        : std::min(limits::kDefaultLease, options.max_lease));
  terms.max_hold = max_hold.value_or(options.default_max_hold);
  if (terms.max_hold == absl::ZeroDuration()) terms.max_hold = absl::InfiniteDuration();
  if (terms.max_hold == absl::InfiniteDuration()) return terms;
  // The margin of a lease that is much longer would be more than there is.
  const absl::Duration margin = SafetyMargin(terms.lease);
  if (terms.max_hold < margin + margin) terms.lease = terms.max_hold;
  return terms;
}

namespace {

// A wait that may end before the store has responded.
constexpr absl::Duration kShortWait = absl::Seconds(1);

bool IsHeldBy(const Key& key, const SharedText& owner) {
  return std::any_of(key.holds->begin(), key.holds->end(), [&](const Hold* hold) {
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

void Takes::Handle(Acquire&& asked) {
  auto waiter = std::make_unique<Waiter>();
  waiter->command = std::move(asked);
  Acquire& command = waiter->command;
  const ReplyTo reply_to = command.head.reply_to;
  const Session* session = nullptr;
  absl::Status valid = sessions_.OfStream(reply_to, &command.session_id, &session);
  const bool on_stream = session != nullptr;
  if (valid.ok()) valid = Validate(command, on_stream, turn_.options);
  if (valid.ok()) valid = sessions_.ForCommand(command.session_id, &session);
  if (valid.ok()) valid = CheckWaitedBefore(command, session);
  if (!valid.ok()) return outbox_.RefuseAcquire(command.name.ns, reply_to, valid);

  waiter->callers.push_back(Caller{reply_to, command.head.received});
  waiter->session = session == nullptr ? 0 : session->id;
  const absl::Status reentry = NoteReentry(session, command.name, command.owner);
  if (!command.command_id.empty() && WasRunBefore(on_stream, waiter.get())) return;
  if (!reentry.ok()) return outbox_.RefuseAcquire(command.name.ns, reply_to, reentry);
  if (on_stream && MayBeCounted(*session, command)) {
    // Only the store knows. A refusal or a timeout before its response would leak the count.
    if (command.head.received + command.wait < turn_.now + kShortWait) {
      command.wait = absl::ZeroDuration();
    }
  } else if (!waiter->replay_only && !Admit(command.head, command.name.ns, 1)) {
    return;
  }
  AppendTraceparent(command.traceparent, command.note);
  waiter->owner_is_new = command.owner.empty();
  if (waiter->owner_is_new) command.owner = turn_.ids->NewId();
  const Terms terms = TermsOf(command.lease, command.max_hold, session, turn_.options);
  waiter->lease = terms.lease;
  waiter->max_hold = terms.max_hold;
  waiter->deadline = command.head.received + command.wait;
  waiter->op_id = turn_.OpIdOf("a", command.command_id);
  Start(std::move(waiter));
}

bool Takes::Admit(const CommandHead& head, const SharedText& ns, size_t keys) {
  if (!turn_.draining && turn_.policy == nullptr) return true;
  const absl::Status status = turn_.draining ? Turn::Draining() : bounds_.ChargeRate(head, keys);
  if (!status.ok()) outbox_.RefuseAcquire(ns, head.reply_to, status);
  return status.ok();
}

absl::Status Takes::NoteReentry(const Session* session, const KeyName& name,
                                const SharedText& owner) {
  if (session == nullptr || session->confirmed()) return absl::OkStatus();
  const Key* const key = keys_.Find(name);
  if (key == nullptr || holds_.Of(session->id, *key, owner) == nullptr) return absl::OkStatus();
  if (sessions_.NoteEarlyReentry(*session)) return absl::OkStatus();
  return absl::UnavailableError("the session was resumed twice with one secret; ping, then retry");
}

absl::Status Takes::NoteReentries(const Session* session, const AcquireAll& command) {
  absl::Status status;
  for (const auto& member : command.keys) {
    status.Update(NoteReentry(session, {command.ns, member.key}, command.owner));
  }
  return status;
}

bool Takes::MayBeCounted(const Session& session, const Acquire& command) const {
  if (session.confirmed() || command.command_id.empty()) return false;
  const Key* const key = keys_.Find(command.name);
  const Hold* const hold = key == nullptr ? nullptr : holds_.Of(session.id, *key, command.owner);
  return hold != nullptr && hold->count > 1;
}

bool Takes::WasRunBefore(bool on_stream, Waiter* waiter) {
  Acquire* const command = &waiter->command;
  const SharedText log_key = CommandLog::Key(
      retries_.ScopeOf(command->head, command->session_id, command->owner, on_stream),
      command->name, command->command_id);
  const uint64_t digest = DigestOf(*command);  // as the caller sent it: a retry sends the same
  const Caller& caller = waiter->callers[0];
  const bool bare = command->session_id.empty();
  const Retries::Earlier earlier =
      retries_.OfAcquire(log_key, digest, caller, bare, !command->owner.empty());
  switch (earlier.kind) {
    case Retries::Earlier::Kind::kNone:
      waiter->log_key = log_key;
      waiter->digest = digest;
      return false;
    case Retries::Earlier::Kind::kAnswered:
      return true;
    case Retries::Earlier::Kind::kUnderWay:
      queue_.Join(*queue_.Find(earlier.under_way.waiter), caller, caller.received + command->wait);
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

absl::Status Takes::RoomFor(const Waiter& waiter, const Key& key) const {
  const Hold* hold = holds_.Of(waiter.session, key, waiter.command.owner);
  if (!turn_.store_up && !waiter.waits()) return turn_.StoreUnreachable();
  if (hold != nullptr && hold->lost) {
    return Fail(Reason::kLeaseExpired, "owner",
                "the owner's hold of this key was lost; stop working under it and send lost_ack "
                "before acquiring the key again");
  }
  return bounds_.RoomToWait(waiter, key, queue_.shares(), /*reenters=*/hold != nullptr);
}

void Takes::Start(std::unique_ptr<Waiter> owned) {
  const Key& key = keys_.Of(owned->command.name);
  owned->tenant = bounds_.TenantOf(owned->command.head);
  if (const Session* const session = sessions_.Find(owned->session)) {
    owned->epoch = session->epoch();
    owned->takes_up = session->resumed();
  }
  if (const absl::Status room = RoomFor(*owned, key); !room.ok()) {
    outbox_.RefuseAcquire(key.name.ns, owned->callers[0].to, room);
    return agenda_.NoteChange(key);
  }
  owned->reenters = owned->waits() && IsHeldBy(key, owned->command.owner);
  const Ordering ordering = owned->command.ordering;
  const bool fifo =
      ordering == Ordering::kDefault ? turn_.options.default_fifo : ordering == Ordering::kFifo;
  owned->order = queue_.OrderOf(*owned);
  if (fifo) owned->number = owned->order;
  const bool is_first = key.queue()->waiters.empty();
  const bool replay = owned->replay_only;
  const Waiter& waiter = queue_.Add(std::move(owned), key, /*in_line=*/!replay);
  if (!waiter.log_key.empty()) {
    log_.Begin(waiter.log_key, waiter.digest, UnderWay{.waiter = waiter.id});
  }
  // Who does not wait wants to know now.
  if (!waiter.waits()) steps_.Unblock(key);
  if (replay) return steps_.AddTake(waiter, TakeKind::kReplay);
  if (is_first) return steps_.AddTake(waiter, TakeKind::kTry);
  if (waiter.waits() && !queue_.BeginWait(waiter)) return;
  // Somebody is in front. Only the key's owner may pass; a new owner cannot be that. But those in
  // front may just be on their way to a permit or to read, and leave room. And a FIFO place counts
  // from when the store knows it. A try-acquire waits for the store's response to those in front.
  if (!waiter.owner_is_new || !RulesOf(waiter.command.mode).alone || waiter.number > 0 ||
      (!waiter.waits() && !KeyHolders::IsKnownTaken(key, turn_.now))) {
    steps_.AddTake(waiter, TakeKind::kProbe);
  } else if (waiter.waits()) {
    announcer_.TellWaiting(waiter);
  } else {
    queue_.Answer(waiter, queue_.BusyAnswer(waiter));
  }
}

}  // namespace holdfast::engine
