// SPDX-License-Identifier: Apache-2.0
#include "client/cli/run/take_nested.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/cli/run/release_locks.h"
#include "client/lib/convert.h"
#include "src/base/names.h"

namespace holdfast::cli {
namespace {

using client::UnaryCalls;

// What runs around this one hold of the keys that are wanted: one owner, if anything.
struct Around {
  std::string owner;
  std::vector<std::pair<std::string, HoldAround>> holds;  // by key
};

absl::StatusOr<bool> Lives(UnaryCalls& calls, const KeyName& name, const HoldAround& hold) {
  v1::InspectRequest request;
  request.set_namespace_(std::string(name.ns));
  request.set_key(std::string(name.key));
  const auto answer = calls.Call(&v1::LockService::Stub::Inspect, request);
  if (!answer.ok()) return answer.status();
  const auto& holders = answer->state().holders();
  return std::any_of(holders.begin(), holders.end(), [&](const v1::Holder& holder) {
    return holder.owner_fingerprint() == OwnerFingerprint(hold.owner) &&
           (hold.hold_id.empty() || holder.hold_id() == hold.hold_id);
  });
}

absl::StatusOr<Around> FindAround(UnaryCalls& calls, const Environment& environment,
                                  const std::string& ns, const LockOptions& options) {
  std::vector<std::string> keys = options.more_keys;
  keys.insert(keys.begin(), options.key);
  Around around;
  for (const std::string& key : keys) {
    for (HoldAround& hold : HoldsAround(environment, key)) {
      const auto lives = Lives(calls, {ns, key}, hold);
      if (!lives.ok()) return lives.status();
      if (!*lives) continue;
      if (!around.holds.empty() && around.owner != hold.owner) {
        return absl::FailedPreconditionError(
            absl::StrCat("different outer runs hold ", key,
                         " and another of these keys, so this run would deadlock; acquire them "
                         "together in one outer run"));
      }
      around.owner = hold.owner;
      around.holds.emplace_back(key, std::move(hold));
      break;
    }
  }
  return around;
}

absl::StatusOr<bool> AllLive(UnaryCalls& calls, const std::string& ns, const Around& around) {
  for (const auto& [key, hold] : around.holds) {
    auto lives = Lives(calls, {ns, key}, hold);
    if (!lives.ok() || !*lives) return lives;
  }
  return true;
}

}  // namespace

absl::StatusOr<Taken> TakeInside(const Environment& environment, UnaryCalls& calls,
                                 client::Session& session, v1::AcquireRequest request,
                                 const LockOptions& options, BootTime limit) {
  const MachineClock clock;
  for (;;) {
    *request.mutable_wait() = client::ToMessage(WaitOfRequest(limit - clock.Now()));
    const auto around = FindAround(calls, environment, request.namespace_(), options);
    if (!around.ok()) return around.status();
    request.set_owner(around->owner);
    auto taken = Take(session, request, options.mode, options.more_keys);
    if (taken.ok() && WaitGoesOn(*taken, options.wait)) continue;
    if (!taken.ok() || taken->grants.empty()) return taken;
    const absl::StatusOr<bool> nested = AllLive(calls, request.namespace_(), *around);
    if (nested.value_or(false)) return taken;
    // It ended meanwhile, and others may have come in by its name as well: all of them start anew.
    LockRelease(session, taken->grants).Await();
    if (!nested.ok()) return nested.status();
  }
}

}  // namespace holdfast::cli
