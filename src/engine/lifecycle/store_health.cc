// SPDX-License-Identifier: Apache-2.0
#include "src/engine/lifecycle/store_health.h"

#include "src/engine/api/loss.h"

namespace holdfast::engine {

void StoreHealth::OnUp(size_t window) {
  if (!turn_.store_up) {
    ++turn_.telemetry.store.connects;
    turn_.RecordStoreEvent(HistoryEvent::Kind::kStoreUp);
  }
  turn_.store_window = window;
  turn_.store_up = true;
  chores_.Begin({.kind = Chore::Kind::kStoreUp, .phase = Chore::Phase::kKeys});
  if (reclaims_.is_listing()) chores_.Begin({.kind = Chore::Kind::kReclaim});
}

void StoreHealth::OnDown(const std::string& why) {
  if (turn_.store_up) turn_.RecordStoreEvent(HistoryEvent::Kind::kStoreDown, why);
  turn_.store_down.message = why;
  turn_.store_up = false;
  ++turn_.connection;
  chores_.Begin({.kind = Chore::Kind::kStoreDown});
}

void StoreHealth::OnForgot() {
  // Before the first connection this daemon had nothing in the store.
  if (turn_.telemetry.store.connects > 0) {
    ++turn_.telemetry.store.data_losses;
    turn_.RecordStoreEvent(HistoryEvent::Kind::kStoreDataLoss);
  }
  ++turn_.store_life;
  reclaims_.Begin();
  chores_.Begin({.kind = Chore::Kind::kReclaim});
}

void StoreHealth::OnGrace(absl::Duration remaining) {
  turn_.NoteGrace(remaining);
  if (remaining <= absl::ZeroDuration()) {
    chores_.Begin({.kind = Chore::Kind::kWakeKeys, .phase = Chore::Phase::kKeys});
  }
}

bool StoreHealth::WakeMore(Chore& chore) {
  const bool store_is_new = chore.kind == Chore::Kind::kStoreUp;
  if (chore.phase == Chore::Phase::kKeys) {
    return WakeOneKey(chore) || (store_is_new && chore.Enter(Chore::Phase::kHolds));
  }
  LocalId id = 0;
  if (!chore.TakeNext(holds_.all(), &id)) return false;
  const Hold* hold = holds_.Find(id);
  if (hold != nullptr && turn_.store_up) watchdog_.ResumeRenewal(*hold);
  return true;
}

bool StoreHealth::WakeOneKey(Chore& chore) {
  LocalId id = 0;
  if (!chore.TakeNext(keys_.busy(), &id)) return false;
  const Key* const key = keys_.Find(id);
  if (key == nullptr) return true;
  if (chore.kind == Chore::Kind::kStoreUp) steps_.Unblock(*key);
  agenda_.NoteMayBeFree(*key);
  return true;
}

bool StoreHealth::ReclaimOneHold(Chore& chore) {
  LocalId id = 0;
  if (!turn_.store_up) return false;
  if (!chore.TakeNext(holds_.all(), &id)) {
    reclaims_.EndOfList();
    return false;
  }
  const Hold* hold = holds_.Find(id);
  if (hold == nullptr) return true;
  reclaims_.Expect(*hold);
  // The store may have lost a revocation too.
  hold->lost&& IsRevocation(hold->loss) ? watchdog_.Revoke(*hold) : watchdog_.RenewNow(*hold);
  return true;
}

bool StoreHealth::FailOneKey(Chore& chore) {
  LocalId id = 0;
  if (turn_.store_up || !chore.TakeNext(keys_.busy(), &id)) return false;
  if (const Key* key = keys_.Find(id)) {
    scheduler_.FailTriesThatDoNotWait(*key, turn_.StoreUnreachable());
  }
  return true;
}

}  // namespace holdfast::engine
