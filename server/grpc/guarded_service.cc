// SPDX-License-Identifier: Apache-2.0
#include "server/grpc/guarded_service.h"

#include "src/base/status.h"

namespace holdfast::server {

absl::StatusOr<Principal> Admit(AccessControl& access, const PeerCredentials& peer,
                                const grpc::ServerContext& context, RpcRule rule) {
  absl::string_view authorization;
  const auto& metadata = context.client_metadata();
  if (const auto header = metadata.find("authorization"); header != metadata.end()) {
    authorization = {header->second.data(), header->second.size()};
  }
  absl::StatusOr<Principal> principal = access.Authenticate(peer, authorization);
  if (!principal.ok()) return principal;
  absl::Status status;
  if (rule == RpcRule::kAdmin) {
    status = access.Authorize(*principal, peer.address, engine::Action::kAdmin);
  } else if (rule == RpcRule::kNone) {
    status =
        Fail(Reason::kPermissionDenied, "", "this RPC has no access rule, so a policy denies it");
    access.Audit(*principal, peer.address, status);
  }
  if (!status.ok()) return status;
  return principal;
}

}  // namespace holdfast::server
