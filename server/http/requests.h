// SPDX-License-Identifier: Apache-2.0
//
// Decodes the requests of the HTTP API into the messages of the gRPC API. Only names and types are
// checked here; the codec and the engine check the values. Errors are INVALID_FIELD.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "holdfast/v1/admin.pb.h"
#include "holdfast/v1/lock.pb.h"
#include "server/hold/handle.h"
#include "server/http/message.h"

namespace holdfast::server {

absl::Status DecodeAcquire(absl::string_view body, v1::AcquireRequest& request);
absl::Status DecodeHold(absl::string_view body, v1::HoldRequest& request);
absl::Status DecodeRenew(absl::string_view body, v1::RenewRequest& request);
absl::Status DecodeRelease(absl::string_view body, LockHandle& handle);
absl::Status DecodeForceRelease(absl::string_view body, v1::ForceReleaseRequest& request);
absl::Status DecodeInspect(const HttpRequest::Values& query, v1::InspectRequest& request);

// Whether the request names a Content-Encoding, and its body is indeed not plain JSON.
bool HasEncodedBody(const HttpRequest& request);

// The Idempotency-Key header without its quotes. Empty if there is none.
absl::StatusOr<std::string> IdempotencyKeyOf(const HttpRequest& request);

}  // namespace holdfast::server
