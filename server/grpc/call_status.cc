// SPDX-License-Identifier: Apache-2.0
#include "server/grpc/call_status.h"

#include "server/codec/convert.h"
#include "src/base/status.h"

namespace holdfast::server {

grpc::Status ToGrpcStatus(const absl::Status& status, grpc::ServerContext& context) {
  if (status.ok()) return grpc::Status::OK;
  v1::Error error;
  ToMessage(status, error);
  context.AddTrailingMetadata("holdfast-reason", std::string(ReasonName(ReasonOf(status))));
  if (!error.field().empty()) context.AddTrailingMetadata("holdfast-field", error.field());
  context.AddTrailingMetadata("holdfast-error-bin", error.SerializeAsString());
  return grpc::Status(static_cast<grpc::StatusCode>(status.code()), error.message());
}

}  // namespace holdfast::server
