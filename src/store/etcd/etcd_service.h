// SPDX-License-Identifier: Apache-2.0
//
// etcd (3.4 and later) as a RecordService (src/store/versioned/record_service.h). A record is an
// etcd key, and a Change is a transaction on it.
//
// The service uses one member at a time, and moves to the next if that fails or stops responding
// (src/store/reconnector.h).
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "src/base/clock.h"
#include "src/base/grpc_queue.h"
#include "src/store/versioned/record_service.h"

namespace holdfast {

struct EtcdServiceOptions {
  std::string url;                   // src/store/etcd/etcd_url.h
  const Clock* clock = nullptr;      // must outlive the service
  std::function<uint64_t()> random;  // must be unpredictable and differ between daemons
  GrpcQueue* queue = nullptr;        // required; must outlive the service and its calls
  absl::Duration max_lease = {};     // the timeouts follow from it
};

// Fails if the URL is invalid. `loop` must run once more after the service is destroyed.
absl::StatusOr<std::unique_ptr<versioned::RecordService>> MakeEtcdService(
    const EtcdServiceOptions& options, uv_loop_t* loop);

}  // namespace holdfast
