// SPDX-License-Identifier: Apache-2.0
#pragma once

namespace holdfast::server {

// Sends the log lines of gRPC and protobuf to our log, at debug level: callers learn of the same
// failures as statuses. May be called more than once.
void CaptureLibraryLogs();

}  // namespace holdfast::server
