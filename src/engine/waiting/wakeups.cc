// SPDX-License-Identifier: Apache-2.0
#include "src/engine/waiting/wakeups.h"

#include "src/engine/holding/holds.h"

namespace holdfast::engine {

void Wakeups::RetryAt(const Key& key, BootTime at) {
  KeyWakeups& mine = key.wakeups().mine();
  // What the store refused is repeated soon, whatever else is heard of the key.
  if (key.steps()->blocked) at = std::min(at, mine.retry_at);
  mine.retry_at = at;
  timers_.Arm({TimerKind::kKey, key.id}, at, &mine.timer_at);
}

absl::Duration Wakeups::NextPoll() {
  constexpr absl::Duration kInterval = absl::Milliseconds(100);
  constexpr absl::Duration kSpacing = absl::Milliseconds(1);  // over all keys, to spare the store
  last_poll_ =
      std::clamp(last_poll_ + kSpacing, turn_.now + kInterval, turn_.now + limits::kWakeRetry);
  return last_poll_ - turn_.now;
}

void Wakeups::OnTimer(LocalId id) {
  const Key* const key = keys_.Find(id);
  if (key == nullptr) return;
  KeyWakeups& mine = key->wakeups().mine();
  mine.timer_at = BootTime::Infinite();
  if (mine.retry_at > turn_.now) {
    return timers_.Arm({TimerKind::kKey, id}, mine.retry_at, &mine.timer_at);
  }
  mine.retry_at = BootTime::Infinite();
  steps_.Unblock(*key);
  agenda_.NoteMayBeFree(*key);
}

bool Wakeups::IsSubscribed(const Key& key) const {
  return key.wakeups()->subscribed_on == turn_.connection;
}

void Wakeups::Subscribe(const Key& key) {
  if (IsSubscribed(key) || key.queue()->waiters.empty() || !turn_.store_up) return;
  if (turn_.now < ExpectsLocalReleaseUntil(key)) return;
  key.wakeups().mine().subscribed_on = turn_.connection;
  outbox_.Ask(SubscribeOp{key.name}, ForSubscription{key.id});
}

void Wakeups::OnSubscribed(LocalId id, const StoreReply& reply) {
  const Key* const key = keys_.Find(id);
  if (key == nullptr) return;
  if (std::holds_alternative<StoreFailure>(reply.result)) {
    key->wakeups().mine().subscribed_on = 0;
    return agenda_.NoteChange(*key);
  }
  const auto* subscribed = std::get_if<Subscribed>(&reply.result);
  if (subscribed != nullptr && subscribed->continued) return;
  agenda_.NoteMayBeFree(*key);  // what was released before is not announced
}

void Wakeups::Unsubscribe(const Key& key) {
  key.wakeups().mine().subscribed_on = 0;
  outbox_.Tell(UnsubscribeOp{key.name});
}

}  // namespace holdfast::engine
