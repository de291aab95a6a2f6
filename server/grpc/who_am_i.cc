// SPDX-License-Identifier: Apache-2.0
#include "server/grpc/who_am_i.h"

#include <string>
#include <utility>

#include "holdfast/v1/lock.pb.h"
#include "server/codec/decode.h"
#include "server/rpc/short_call.h"

namespace holdfast::server {
namespace {

constexpr int kMaxRightsShown = 1000;

void AddRightsAndQuotas(const Policy& policy, const SharedText& principal, v1::WhoAmIResponse& to) {
  for (const Policy::Right& right : policy.RightsOf(principal)) {
    if (to.rights_size() == kMaxRightsShown) break;
    v1::Right& message = *to.add_rights();
    message.set_namespace_(right.ns);
    message.set_prefix(right.prefix);
    for (const engine::Action action : right.actions)
      message.add_actions(std::string(NameOf(action)));
  }
  const engine::Quotas quotas = policy.QuotasOf(principal);
  for (const engine::QuotaKind& kind : engine::kQuotaKinds) {
    const size_t limit = quotas.*kind.limit;
    if (limit != engine::Quotas::kUnlimited) (*to.mutable_quotas())[std::string(kind.name)] = limit;
  }
}

}  // namespace

void WhoAmI(const Front& front, std::unique_ptr<UnaryTransport> call) {
  const std::shared_ptr<Connection> connection = front.connections->Of(call->context);
  connection->NoteRequest(call->request);
  v1::WhoAmIResponse response;
  response.set_principal(std::string(connection->principal));
  if (const std::shared_ptr<const Policy> policy = front.access->policy()) {
    response.set_principal(std::string(call->principal.name));
    response.set_credential(std::string(call->principal.credential));
    response.set_has_policy(true);
    AddRightsAndQuotas(*policy, call->principal.name, response);
  }
  ShortCall::Answer(std::move(call), Encode(response));
}

}  // namespace holdfast::server
