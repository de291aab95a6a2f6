// SPDX-License-Identifier: Apache-2.0
#include "server/access/access_control.h"

#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

absl::StatusOr<Principal> IdentifyBearer(const Policy& policy, const PeerCredentials& peer,
                                         absl::string_view authorization) {
  constexpr absl::string_view kScheme = "Bearer ";
  const auto refuse = [](absl::string_view why) { return Fail(Reason::kUnauthenticated, "", why); };
  if (!peer.confidential) {
    return refuse(
        "a token is accepted only over TLS, loopback or a Unix socket; replace this one, "
        "because it has crossed the network in plaintext");
  }
  if (!absl::StartsWithIgnoreCase(authorization, kScheme)) {
    return refuse("the authorization header must be `Bearer TOKEN`");
  }
  std::optional<Principal> principal =
      policy.IdentifyToken(absl::StripAsciiWhitespace(authorization.substr(kScheme.size())));
  if (!principal.has_value()) return refuse("the token matches no identity of the policy");
  return *std::move(principal);
}

}  // namespace

std::shared_ptr<const Policy> AccessControl::policy() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return policy_;
}

void AccessControl::Replace(std::shared_ptr<const Policy> policy) {
  const std::lock_guard<std::mutex> lock(mutex_);
  policy_.swap(policy);
}

absl::StatusOr<Principal> AccessControl::Authenticate(const PeerCredentials& peer,
                                                      absl::string_view authorization) {
  if (!has_policy_) return Principal{engine::kAnonymous};
  if (authorization.empty()) return policy()->IdentifyPeer(peer);
  absl::StatusOr<Principal> principal = IdentifyBearer(*policy(), peer, authorization);
  if (!principal.ok()) Audit({engine::kAnonymous}, peer.address, principal.status());
  return principal;
}

bool AccessControl::Allows(const Principal& principal, engine::Action action,
                           const KeyName& name) const {
  return !has_policy_ || policy()->Allows(principal.name, action, name);
}

absl::Status AccessControl::Authorize(const Principal& principal, absl::string_view peer,
                                      engine::Action action, const KeyName& name) {
  if (Allows(principal, action, name)) return absl::OkStatus();
  absl::Status denied = engine::Denied(principal.name, principal.credential, action, name);
  Audit(principal, peer, denied);
  return denied;
}

}  // namespace holdfast::server
