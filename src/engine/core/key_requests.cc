// SPDX-License-Identifier: Apache-2.0
#include "src/engine/core/key_requests.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/base/check.h"
#include "src/engine/api/errors.h"
#include "src/engine/api/hold_id.h"

namespace holdfast::engine {
namespace {

// A time by which the store has dropped a hold that is not renewed. `hold` is null if it has no
// record.
BootTime LatestExpiry(const Environment& env, const Hold* hold) {
  const absl::Duration longest = env.options.max_lease;
  const absl::Duration lease = hold == nullptr ? longest : std::max(hold->lease(), longest);
  return env.now + (lease + lease);
}

void MakeAttempt(KeyRequest& request, const Environment& env, Waiter& waiter, AttemptKind kind) {
  request.what = AcquireAttempt{.kind = kind, .waiter = &waiter};
  request.ref.name = waiter.command.name;
  request.ref.owner = waiter.command.owner;
  request.ref.hold_id = waiter.replayed_hold.empty() ? env.ids->NewShortId() : waiter.replayed_hold;
  if (waiter.is_job && waiter.replayed_hold.empty()) {
    request.ref.hold_id = absl::StrCat(kJobMark, request.ref.hold_id);
  }
  if (waiter.session == 0 && waiter.replayed_hold.empty()) {
    // Another daemon recognizes a retry only if it has both an owner and a command id.
    if (!waiter.owner_is_new && Environment::IsOpOfCommand(waiter.op_id)) {
      request.ref.hold_id =
          absl::StrCat(request.ref.hold_id, CommandTag(waiter.op_id, waiter.command));
    }
    request.ref.hold_id =
        SessionlessHoldId(request.ref.hold_id, waiter.command.client, waiter.lease);
  }
  request.ref.session = waiter.command.session_id;
  request.ref.epoch = waiter.epoch;
  request.op_id = waiter.op_id;
}

// Erasing an empty range converts the iterator.
RequestList::iterator ToMutable(RequestList& list, RequestIt at) { return list.erase(at, at); }

// The position behind all requests that are in flight or may have been applied. A later request
// must not change what their responses mean.
RequestIt FirstUnsent(const RequestList& list) {
  RequestIt behind = list.begin();
  for (RequestIt at = list.begin(); at != list.end() && at->sent != BootTime(); ++at) {
    if (at->in_flight() || at->maybe_applied) behind = std::next(at);
  }
  return behind;
}

// Where a release of the owner goes.
RequestIt BehindEarlierReleases(const RequestList& list, const SharedText& owner) {
  return std::find_if(list.rbegin(), list.rend(),
                      [&](const KeyRequest& other) {
                        return other.in_flight() || other.maybe_applied || IsRelease(other) ||
                               other.ref.owner == owner;
                      })
      .base();
}

}  // namespace

RequestList::iterator KeyRequests::Insert(Key& key, RequestIt before) {
  agenda_.NoteChange(key);
  return key.mutable_requests().list.emplace(before);
}

void KeyRequests::AddAttempt(Waiter& waiter, AttemptKind kind) {
  Key& key = *waiter.key;
  const bool is_low_priority = kind == AttemptKind::kProbe;
  RequestList& list =
      is_low_priority ? key.mutable_requests().low_priority : key.mutable_requests().list;
  KeyRequest& request = list.emplace_back();
  MakeAttempt(request, env_, waiter, kind);
  request.is_low_priority = is_low_priority;
  waiter.requests.push_back(std::prev(list.end()));
  agenda_.NoteChange(key);
}

void KeyRequests::Move(Key& key, RequestIt at, RequestIt before) {
  RequestQueue& queue = key.mutable_requests();
  queue.list.splice(before, at->is_low_priority ? queue.low_priority : queue.list, at);
  ToMutable(key.mutable_requests().list, at)->is_low_priority = false;
}

void KeyRequests::RaisePriority(Waiter& waiter) {
  Key& key = *waiter.key;
  for (const RequestIt at : waiter.requests) {
    if (at->is_low_priority) Move(key, at, key.requests().list.end());
  }
}

RequestIt KeyRequests::PutBehind(RequestIt release, Waiter& waiter,
                                 std::optional<RequestIt> queued) {
  Key& key = *waiter.key;
  const RequestIt behind = std::next(release);
  if (!queued.has_value()) {
    const RequestList::iterator added = Insert(key, behind);
    MakeAttempt(*added, env_, waiter, AttemptKind::kTry);
    waiter.requests.push_back(added);
  } else if (*queued != behind) {
    Move(key, *queued, behind);
  }
  return std::next(release);
}

void KeyRequests::AddRelease(Key& key, const Hold* hold, HoldRef&& ref, ReleaseOne&& release,
                             SharedText&& op_id) {
  const LocalId logged = release.log_key.empty() ? 0 : release.id;
  const RequestList::iterator added =
      Insert(key, BehindEarlierReleases(key.mutable_requests().list, ref.owner));
  KeyRequest& request = *added;
  request.what = std::move(release);
  request.ref = std::move(ref);
  request.op_id = std::move(op_id);
  if (hold != nullptr) {
    request.hold = hold->id;
    request.drop_at = LatestExpiry(env_, hold);
  }
  if (logged != 0) releases_[logged] = added;
}

void KeyRequests::AddForgottenUndo(Key& key, const KeyRequest& undo, LocalId hold) {
  KeyRequest& request = *Insert(key, FirstUnsent(key.mutable_requests().list));
  request.what.emplace<ReleaseOne>().owed = true;
  request.ref = undo.ref;
  request.op_id = env_.NewOpId();
  request.hold = hold;
  request.drop_at = undo.drop_at;
}

void KeyRequests::AddCleanup(Key& key, HoldRef ref, Cleanup cleanup) {
  KeyRequest& request = *Insert(key, BehindEarlierReleases(key.mutable_requests().list, ref.owner));
  request.what = cleanup;
  request.ref = std::move(ref);

  request.op_id = env_.NewOpId();
  request.drop_at = LatestExpiry(env_, nullptr);
}

void KeyRequests::AddUndo(Key& key, HoldRef ref, SharedText op_id, const Hold* hold, bool granted) {
  KeyRequest& request = *Insert(key, FirstUnsent(key.mutable_requests().list));
  request.what = UndoGrant{.granted = granted};
  request.ref = std::move(ref);
  request.op_id = std::move(op_id);
  request.hold = hold == nullptr ? 0 : hold->id;
  request.drop_at = LatestExpiry(env_, nullptr);
}

void KeyRequests::AddPassOn(Key& key, Place place, PassOnOp::Kind kind) {
  KeyRequest& request = *Insert(key, key.mutable_requests().list.end());
  request.what = PassOn{std::move(place), kind};
  request.drop_at = env_.now + limits::kLineExpiry;
}

void KeyRequests::Unlink(RequestIt at) {
  const AcquireAttempt* attempt = at->attempt();
  if (attempt == nullptr || attempt->waiter == nullptr) return;
  auto& requests = attempt->waiter->requests;
  requests.erase(std::remove(requests.begin(), requests.end(), at), requests.end());
}

void KeyRequests::Abandon(Waiter& waiter) {
  Key& key = *waiter.key;
  const auto requests = waiter.requests;
  waiter.requests.clear();
  for (const RequestIt at : requests) {
    ToMutable(key.mutable_requests().list, at)->attempt()->waiter = nullptr;
    // For one in flight, the response decides.
    if (!at->in_flight()) DropOrUndo(key, at);
  }
}

void KeyRequests::DropOrUndo(Key& key, RequestIt at) {
  if (!at->maybe_applied || at->is_attempt(AttemptKind::kReplay)) return Drop(key, at);
  KeyRequest& request = *ToMutable(key.mutable_requests().list, at);
  request.what = UndoGrant{};
  request.drop_at = LatestExpiry(env_, nullptr);
  agenda_.NoteChange(key);
}

void KeyRequests::NoteSent(Key& key, RequestIt at, uint64_t id, uint64_t epoch) {
  RequestQueue& queue = key.mutable_requests();
  if (at->is_low_priority) Move(key, at, queue.list.end());
  ++queue.in_flight;
  KeyRequest& request = *ToMutable(queue.list, at);
  request.id = id;
  request.sent = env_.now;
  request.sent_epoch = epoch;
}

void KeyRequests::Repeat(Key& key, RequestIt at) {
  ToMutable(key.mutable_requests().list, at)->id = 0;
  --key.mutable_requests().in_flight;
  agenda_.NoteChange(key);
}

void KeyRequests::SetAttempt(Key& key, RequestIt at, const AcquireAttempt& as_sent) {
  *ToMutable(key.mutable_requests().list, at)->attempt() = as_sent;
}

RequestList KeyRequests::TakeCompleted(Key& key, RequestIt at) {
  RequestQueue& queue = key.mutable_requests();
  queue.last_failure.reset();
  queue.refusals = 0;
  --queue.in_flight;
  Unlink(at);
  RequestList completed;
  completed.splice(completed.end(), queue.list, at);
  const ReleaseOne* const release = completed.front().release();
  if (release != nullptr && !release->log_key.empty()) releases_.erase(release->id);
  agenda_.NoteChange(key);
  return completed;
}

void KeyRequests::Drop(Key& key, RequestIt at) {
  if (const ReleaseOne* release = at->release()) {
    const StoreFailure* const last_failure = key.requests().last_failure.get();
    outbox_.ReplyAll(release->callers,
                     StatusOf(last_failure != nullptr ? *last_failure : env_.store_down));
    if (at->maybe_applied) {
      log_.GiveUp(release->log_key);
    } else {
      log_.Abandon(release->log_key);
    }
    releases_.erase(release->id);
  }
  Unlink(at);
  RequestQueue& queue = key.mutable_requests();
  (at->is_low_priority ? queue.low_priority : queue.list).erase(at);
  agenda_.NoteChange(key);
}

Callers* KeyRequests::CallersOfRelease(LocalId release) {
  return &NotNull(releases_.at(release)->release()).callers;
}

void KeyRequests::NoteFailure(Key& key, RequestIt at, const StoreFailure& failure) {
  RequestQueue& queue = key.mutable_requests();
  // Requests that fail together count once.
  if (failure.kind != StoreFailureKind::kUnreachable && !queue.blocked) ++queue.refusals;
  queue.blocked = true;
  queue.last_failure = std::make_unique<const StoreFailure>(failure);
  --queue.in_flight;
  KeyRequest& request = *ToMutable(key.mutable_requests().list, at);
  request.id = 0;
  const AcquireAttempt* const attempt = request.attempt();
  const bool acquires =
      attempt != nullptr && attempt->waiter != nullptr && attempt->kind != AttemptKind::kReplay;
  if (acquires && failure.maybe_applied && !request.maybe_applied) {
    request.drop_at = request.sent + attempt->waiter->lease / 2;
  }
  request.maybe_applied = request.maybe_applied || failure.maybe_applied;
  if (attempt != nullptr && attempt->waiter == nullptr) DropOrUndo(key, at);
}

void KeyRequests::Unblock(Key& key) { key.mutable_requests().blocked = false; }

void KeyRequests::Restart(Key& key, RequestIt at) {
  const AcquireAttempt attempt = *at->attempt();
  Unlink(at);
  ToMutable(key.mutable_requests().list, at)->attempt()->waiter = nullptr;
  DropOrUndo(key, at);
  AddAttempt(*attempt.waiter, attempt.kind);
}

void KeyRequests::FailRelease(Key& key, RequestIt at, const StoreFailure& failure) {
  KeyRequest& request = *ToMutable(key.mutable_requests().list, at);
  ReleaseOne& release = *request.release();
  if (request.hold == 0 && request.maybe_applied && !release.owed) {
    // If the client repeated it as a new command, it might be applied twice.
    release.owed = true;
    request.drop_at = LatestExpiry(env_, nullptr);
  }
  const bool owed = request.hold != 0 || release.owed;
  outbox_.ReplyAll(release.callers,
                   StatusOf(failure, owed ? "the daemon will keep retrying the release"
                                          : "the lock was not released; retry the release"));
  release.callers.clear();
  if (!owed) Drop(key, at);
}

}  // namespace holdfast::engine
