// SPDX-License-Identifier: Apache-2.0
#include "client/cli/run/take_slot.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/cli/run/release_locks.h"
#include "client/lib/stop.h"

namespace holdfast::cli {
namespace {

// A job's slot and its permit do not end at the same instant, so even --wait=0 looks this long.
constexpr absl::Duration kMinSlotSearch = absl::Seconds(1);
constexpr absl::Duration kMinSlotPause = absl::Milliseconds(20);
constexpr absl::Duration kMaxSlotPause = absl::Seconds(1);

// A run that has borrowed an outer run's permit must use that run's slot too.
std::vector<std::string> SlotKeys(const Environment& environment, const v1::Grant& permit,
                                  uint32_t slots) {
  std::vector<std::string> keys;
  for (uint32_t number = 0; number < slots; ++number) {
    std::string key = absl::StrCat(permit.key(), "/", number);
    if (std::ranges::count(HoldsAround(environment, key), permit.owner(), &HoldAround::owner) > 0) {
      return {std::move(key)};
    }
    keys.push_back(std::move(key));
  }
  return keys;
}

// The first grant or error, or else the last refusal.
absl::StatusOr<Taken> TryEachSlot(client::Session& session, v1::AcquireRequest request,
                                  const std::vector<std::string>& keys) {
  absl::StatusOr<Taken> taken;
  for (const std::string& key : keys) {
    request.set_key(key);
    taken = Take(session, request, {}, {}, {});
    if (!taken.ok() || !taken->grants.empty()) break;
  }
  return taken;
}

}  // namespace

absl::StatusOr<Taken> TakeSlot(const Environment& environment, client::Session& session,
                               const v1::AcquireRequest& request, const v1::Grant& permit,
                               BootTime limit) {
  v1::AcquireRequest of_slot = request;
  of_slot.set_owner(permit.owner());
  of_slot.set_mode(v1::MODE_EXCLUSIVE);
  of_slot.clear_limit();
  of_slot.clear_wait();
  const std::vector<std::string> keys = SlotKeys(environment, permit, request.limit());
  const MachineClock clock;
  limit = std::max(limit, clock.Now() + kMinSlotSearch);
  absl::StatusOr<Taken> taken;
  for (absl::Duration pause = kMinSlotPause;; pause = std::min(2 * pause, kMaxSlotPause)) {
    taken = TryEachSlot(session, of_slot, keys);
    if (taken.ok() && !taken->grants.empty()) {
      taken->grants.push_back(permit);
      return taken;
    }
    if (!taken.ok() || clock.Now() >= limit) break;
    client::Pause(std::min(pause, limit - clock.Now()), {});
  }
  const std::vector<v1::Grant> unused = {permit};
  LockRelease(session, unused, /*undo=*/true).Await();
  return taken;
}

std::string SlotNumberOf(const v1::Grant& slot) {
  return slot.key().substr(slot.key().rfind('/') + 1);
}

}  // namespace holdfast::cli
