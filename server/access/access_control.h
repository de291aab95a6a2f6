// SPDX-License-Identifier: Apache-2.0
//
// Who a caller is, and what it may do, for any transport.
//
//   const PeerCredentials peer{.address = address, .confidential = IsLoopbackAddress(host)};
//   absl::StatusOr<Principal> principal = access.Authenticate(peer, authorization_header);
//   absl::Status status = access.Authorize(*principal, peer.address, Action::kInspect, name);
//
// A command for the engine needs no Authorize: set its head's `principal` and `credential`, and the
// engine checks it and filters its response. Pass the engine's refusals to Audit.
#pragma once

#include <memory>
#include <mutex>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "server/access/credentials.h"
#include "server/access/denial_log.h"
#include "server/access/policy.h"

namespace holdfast::server {

// Thread-safe.
class AccessControl {
 public:
  // Null: there is no policy, now or later. Every caller is anonymous and may do everything.
  explicit AccessControl(std::shared_ptr<const Policy> policy)
      : has_policy_(policy != nullptr), policy_(std::move(policy)) {}

  bool has_policy() const { return has_policy_; }
  std::shared_ptr<const Policy> policy() const;
  void Replace(std::shared_ptr<const Policy> policy);

  // `authorization` is the header's value, "Bearer TOKEN", or empty. A token takes precedence over
  // the peer's credentials. One that is unknown, or has crossed the network in plaintext, is
  // UNAUTHENTICATED, and audited.
  absl::StatusOr<Principal> Authenticate(const PeerCredentials& peer,
                                         absl::string_view authorization);

  // OK, or the audited status of engine::Denied. kAdmin takes no name.
  absl::Status Authorize(const Principal& principal, absl::string_view peer, engine::Action action,
                         const KeyName& name = {});
  // The same decision without an audit line, to filter what is shown.
  bool Allows(const Principal& principal, engine::Action action, const KeyName& name = {}) const;

  // See DenialLog.
  void Audit(const Principal& principal, absl::string_view peer, const absl::Status& status) {
    if (has_policy_) denials_.Note(principal, peer, status);
  }
  void EndAuditInterval() { denials_.EndInterval(); }
  DenialCounts denials() const { return denials_.totals(); }

 private:
  const bool has_policy_;
  mutable std::mutex mutex_;
  std::shared_ptr<const Policy> policy_;  // guarded by mutex_
  DenialLog denials_;
};

}  // namespace holdfast::server
