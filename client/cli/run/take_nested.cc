// SPDX-License-Identifier: Apache-2.0
#include "client/cli/run/take_nested.h"

#include <algorithm>
#include <optional>
#include <random>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/cli/run/release_locks.h"
#include "client/lib/convert.h"
#include "client/lib/stop.h"
#include "src/base/names.h"

namespace holdfast::cli {
namespace {

using client::UnaryCalls;

// Between two looks at whether an outer permit can be borrowed.
constexpr absl::Duration kLoanCheckInterval = absl::Milliseconds(200);

// What the outer runs hold of one key, as the store has it now.
struct OuterHolds {
  std::string key;
  std::vector<HoldAround> holds;  // all of one owner, the innermost first
  uint32_t owner_count = 0;       // that owner's acquires, also by runs beside this one

  // Whether the outer runs and `own` acquires are all that the owner has.
  bool IsUnshared(uint32_t count, uint32_t own) const { return count <= holds.size() + own; }
};

// The keys that outer runs hold. They have one owner.
using Around = std::vector<OuterHolds>;

absl::StatusOr<OuterHolds> FindOuterHolds(UnaryCalls& calls, const std::string& ns,
                                          const std::string& key, std::vector<HoldAround> named) {
  OuterHolds outer{key, {}};
  if (named.empty()) return outer;
  v1::InspectRequest request;
  request.set_namespace_(ns);
  request.set_key(key);
  const auto answer = calls.Call(&v1::LockService::Stub::Inspect, request);
  if (!answer.ok()) return answer.status();
  for (HoldAround& hold : named) {
    if (!outer.holds.empty() && hold.owner != outer.holds.front().owner) continue;
    bool lives = false;
    uint32_t count = 0;
    for (const v1::Holder& holder : answer->state().holders()) {
      if (holder.owner_fingerprint() != OwnerFingerprint(hold.owner)) continue;
      lives |= hold.hold_id.empty() || holder.hold_id() == hold.hold_id;
      count += holder.hold_count();
    }
    if (!lives) continue;
    outer.holds.push_back(std::move(hold));
    outer.owner_count = count;
  }
  return outer;
}

class NestedTake {
 public:
  NestedTake(const Environment& environment, UnaryCalls& calls, client::Session& session,
             v1::AcquireRequest request, const LockOptions& options)
      : environment_(environment),
        calls_(calls),
        session_(session),
        request_(std::move(request)),
        options_(options) {}

  absl::StatusOr<Taken> Run(BootTime limit) {
    for (;;) {
      const absl::Duration wait = WaitOfRequest(limit - MachineClock().Now());
      const absl::StatusOr<Around> around = FindAround();
      if (!around.ok()) return around.status();
      std::optional<absl::StatusOr<Taken>> taken;
      if (around->empty()) {
        taken = TakeAs(request_.owner(), wait);
      } else {
        taken = CanEnter(*around) ? Reenter(*around, wait) : TakeOwnPermit(wait);
      }
      if (!taken.has_value()) continue;
      if (!taken->ok() || !WaitGoesOn(**taken, limit - MachineClock().Now()))
        return *std::move(taken);
    }
  }

 private:
  bool counts_permits() const { return options_.mode.mode == v1::MODE_PERMIT; }

  absl::StatusOr<Around> FindAround() {
    std::vector<std::string> keys = options_.more_keys;
    keys.insert(keys.begin(), options_.key);
    Around around;
    for (const std::string& key : keys) {
      auto outer =
          FindOuterHolds(calls_, request_.namespace_(), key, HoldsAround(environment_, key));
      if (!outer.ok()) return outer.status();
      if (outer->holds.empty()) continue;
      if (!around.empty() && around.front().holds.front().owner != outer->holds.front().owner) {
        return absl::FailedPreconditionError(
            absl::StrCat("different outer runs hold ", key,
                         " and another of these keys, so this run would deadlock; acquire them "
                         "together in one outer run"));
      }
      around.push_back(*std::move(outer));
    }
    return around;
  }

  bool CanEnter(const Around& around) const {
    return !counts_permits() || std::ranges::all_of(around, [](const OuterHolds& outer) {
      return outer.IsUnshared(outer.owner_count, 0);
    });
  }

  absl::StatusOr<Taken> TakeAs(const std::string& owner, absl::Duration wait,
                               const std::stop_token& stop = {}) {
    v1::AcquireRequest request = request_;
    request.set_owner(owner);
    *request.mutable_wait() = client::ToMessage(wait);
    return Take(session_, request, options_.mode, options_.more_keys, stop);
  }

  // nullopt: an outer run has ended meanwhile, or a run beside this one has borrowed the permit.
  std::optional<absl::StatusOr<Taken>> Reenter(const Around& before, absl::Duration wait) {
    auto taken = TakeAs(before.front().holds.front().owner, wait);
    if (!taken.ok() || taken->grants.empty()) return taken;
    const absl::StatusOr<Around> after = FindAround();
    const auto has_lasted = [&](const OuterHolds& was, const OuterHolds& is) {
      const auto grant = std::ranges::find(taken->grants, was.key, &v1::Grant::key);
      if (was.key != is.key || was.holds.front().hold_id != is.holds.front().hold_id) return false;
      return !counts_permits() || is.IsUnshared(grant->hold_count(), 1);
    };
    if (after.ok() && std::ranges::equal(before, *after, has_lasted)) return taken;
    LockRelease(session_, taken->grants, /*undo=*/true).Await();
    if (!after.ok()) return after.status();
    // Two runs that undo together must not try together again.
    client::Pause(std::random_device()() % 100 * kLoanCheckInterval / 100, {});
    return std::nullopt;
  }

  // nullopt: the outer permit can be borrowed again. With one permit there is no other.
  std::optional<absl::StatusOr<Taken>> TakeOwnPermit(absl::Duration wait) {
    std::stop_source loan_is_free;
    std::jthread watcher([&](const std::stop_token& done) {
      while (client::Pause(kLoanCheckInterval, done), !done.stop_requested()) {
        const absl::StatusOr<Around> around = FindAround();
        if (!around.ok() || !CanEnter(*around)) continue;
        loan_is_free.request_stop();
        return;
      }
    });
    auto taken = TakeAs(request_.owner(), wait, loan_is_free.get_token());
    if (!taken.ok() && loan_is_free.stop_requested()) return std::nullopt;
    return taken;
  }

  const Environment& environment_;
  UnaryCalls& calls_;
  client::Session& session_;
  const v1::AcquireRequest request_;
  const LockOptions& options_;
};

}  // namespace

absl::StatusOr<Taken> TakeInside(const Environment& environment, UnaryCalls& calls,
                                 client::Session& session, v1::AcquireRequest request,
                                 const LockOptions& options, BootTime limit) {
  return NestedTake(environment, calls, session, std::move(request), options).Run(limit);
}

}  // namespace holdfast::cli
