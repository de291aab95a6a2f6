// SPDX-License-Identifier: Apache-2.0
#include "server/front/front.h"

#include "absl/strings/str_cat.h"
#include "server/codec/convert.h"
#include "src/base/status.h"

namespace holdfast::server {

engine::CommandHead HeadFor(const Front& front, const Connection& connection,
                            const Principal& principal, uint64_t channel) {
  const SharedText& name = principal.name.empty() ? connection.principal : principal.name;
  return engine::CommandHead{
      {channel, 1}, name, front.clock->Now(), connection.lane, principal.credential};
}

grpc::Status ToGrpcStatus(const absl::Status& status, grpc::ServerContext& context) {
  if (status.ok()) return grpc::Status::OK;
  v1::Error error;
  ToMessage(status, error);
  context.AddTrailingMetadata("holdfast-reason", std::string(ReasonName(ReasonOf(status))));
  if (!error.field().empty()) context.AddTrailingMetadata("holdfast-field", error.field());
  context.AddTrailingMetadata("holdfast-error-bin", error.SerializeAsString());
  return grpc::Status(static_cast<grpc::StatusCode>(status.code()), error.message());
}

absl::Status QueueFull() {
  return Fail(Reason::kLimitReached, "queue",
              "the daemon's command queue is full; try again later");
}

}  // namespace holdfast::server
