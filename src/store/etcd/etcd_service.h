// SPDX-License-Identifier: Apache-2.0
//
// etcd (3.4 and later) as a service of versioned records (src/store/versioned/record_service.h).
// A Change is one transaction of etcd; a revision is etcd's.
//
// It is connected to one member at a time, and moves to the next where that fails or is silent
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
  std::function<uint64_t()> random;  // must differ between daemons, and cannot be foreseen
  GrpcQueue* queue = nullptr;        // required; must outlive the service and its calls
  absl::Duration max_lease = {};     // the timeouts follow from it
};

// A failure is the URL's. `loop` must outlive the service by a turn.
absl::StatusOr<std::unique_ptr<versioned::RecordService>> MakeEtcdService(
    const EtcdServiceOptions& options, uv_loop_t* loop);

}  // namespace holdfast
