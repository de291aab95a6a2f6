// SPDX-License-Identifier: Apache-2.0
#include "server/grpc/call_status.h"

#include <string>
#include <tuple>

#include "server/codec/convert.h"
#include "server/grpc/status_details.pb.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

constexpr char kErrorDomain[] = "holdfast";
// The trailers have the message three times, and clients accept only 8 KiB of them.
constexpr size_t kMaxErrorMessageBytes = 1024;

void Shorten(std::string& text) {
  if (text.size() <= kMaxErrorMessageBytes) return;
  size_t end = kMaxErrorMessageBytes;
  while (end > 0 && (text[end] & 0xc0) == 0x80) --end;  // inside a UTF-8 character
  text.resize(end);
  text += "...";
}

grpc::Status WithDetails(const v1::Error& error, const std::string& reason,
                         grpc::ServerContext& context) {
  google::rpc::ErrorInfo info;
  info.set_reason(reason);
  info.set_domain(kErrorDomain);
  context.AddTrailingMetadata("holdfast-reason", reason);
  if (!error.field().empty()) {
    (*info.mutable_metadata())["field"] = error.field();
    context.AddTrailingMetadata("holdfast-field", error.field());
  }
  google::rpc::DetailedStatus details;
  details.set_code(error.code());
  details.set_message(error.message());
  std::ignore = details.add_details()->PackFrom(info);
  if (error.has_retry_after()) {
    google::rpc::RetryInfo retry;
    *retry.mutable_retry_delay() = error.retry_after();
    std::ignore = details.add_details()->PackFrom(retry);
  }
  return {static_cast<grpc::StatusCode>(error.code()), error.message(),
          details.SerializeAsString()};
}

}  // namespace

grpc::Status ToGrpcStatus(const absl::Status& status, grpc::ServerContext& context) {
  if (status.ok()) return grpc::Status::OK;
  v1::Error error;
  ToMessage(status, error);
  Shorten(*error.mutable_message());
  context.AddTrailingMetadata("holdfast-error-bin", error.SerializeAsString());
  return WithDetails(error, std::string(ReasonName(ReasonOf(status))), context);
}

grpc::Status ToGrpcStatus(const engine::NotAcquired& refusal, grpc::ServerContext& context) {
  // The owner of a hold has one key, so it is in no deadlock.
  const bool waited = refusal.reason != engine::NotAcquiredReason::kBusy;
  v1::Error error;
  error.set_code(grpc::StatusCode::ABORTED);
  error.set_message(waited ? "the key was still locked when the wait ended" : "the key is locked");
  return WithDetails(error, waited ? "WAIT_EXPIRED" : "BUSY", context);
}

}  // namespace holdfast::server
