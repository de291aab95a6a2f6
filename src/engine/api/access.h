// SPDX-License-Identifier: Apache-2.0
//
// What the engine needs to know of an access policy. The server authenticates callers and reads the
// policy file; the engine authorizes each command, so that no command can race with a new policy.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "src/base/names.h"

namespace holdfast::engine {

// A principal is the name of the identity that a caller has authenticated as. This is the principal
// of a caller that matches no identity.
inline constexpr char kAnonymous[] = "anonymous";

enum class Action : uint8_t { kAcquire, kInspect, kWatch, kForceRelease, kAdmin };

// As the policy file spells them, in the order of Action.
inline constexpr std::array<absl::string_view, 5> kActionNames = {"acquire", "inspect", "watch",
                                                                  "force-release", "admin"};
inline absl::string_view NameOf(Action action) { return kActionNames[static_cast<size_t>(action)]; }

// Limits of one identity at one daemon.
struct Quotas {
  static constexpr size_t kUnlimited = std::numeric_limits<size_t>::max();

  size_t sessions = kUnlimited;
  size_t holds = kUnlimited;  // with and without a session
  size_t waiters = kUnlimited;
  size_t watches = kUnlimited;
  size_t acquires_per_second = kUnlimited;  // also the size of a burst
};

struct QuotaKind {
  absl::string_view name;  // in the policy file
  size_t Quotas::*limit;
};
inline constexpr QuotaKind kSessionsQuota = {"sessions", &Quotas::sessions};
inline constexpr QuotaKind kHoldsQuota = {"holds", &Quotas::holds};
inline constexpr QuotaKind kWaitersQuota = {"waiters", &Quotas::waiters};
inline constexpr QuotaKind kWatchesQuota = {"watches", &Quotas::watches};
inline constexpr QuotaKind kRateQuota = {"acquires-per-second", &Quotas::acquires_per_second};
inline constexpr std::array<QuotaKind, 5> kQuotaKinds = {kSessionsQuota, kHoldsQuota, kWaitersQuota,
                                                         kWatchesQuota, kRateQuota};
// Followed by the quota's name, it is the field of the error.
inline constexpr absl::string_view kQuotaField = "quota.";

// Immutable, so any thread may use it.
class AccessPolicy {
 public:
  virtual ~AccessPolicy() = default;

  // kAdmin is not tied to a key, and ignores `name`.
  virtual bool Allows(const SharedText& principal, Action action, const KeyName& name) const = 0;
  // Whether it allows the action on some key that begins with `prefix.key`. An empty `prefix.ns`
  // means any namespace.
  virtual bool AllowsSome(const SharedText& principal, Action action,
                          const KeyName& prefix) const = 0;
  // Whether a credential that identified the principal earlier still does.
  virtual bool Accepts(const SharedText& principal, const SharedText& credential) const = 0;
  virtual Quotas QuotasOf(const SharedText& principal) const = 0;
};

// PERMISSION_DENIED, or UNAUTHENTICATED for an anonymous caller that presented no credential. The
// field is the action. `name` may be unvalidated input, a prefix, or empty.
absl::Status Denied(const SharedText& principal, const SharedText& credential, Action action,
                    const KeyName& name = {});
// The name that was given to Denied, if it was valid.
std::optional<KeyName> DeniedNameOf(const absl::Status& status);

// UNAUTHENTICATED: a reload has removed the credential.
absl::Status CredentialRevoked(const SharedText& principal);

}  // namespace holdfast::engine
