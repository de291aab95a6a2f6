// SPDX-License-Identifier: Apache-2.0
//
// The store for services that offer compare-and-swap on records (record_service.h): etcd, ZooKeeper
// and PostgreSQL.
//
// Each key is one record with its holds, its wait queue and any minimum hold or release delay. The
// daemon applies requests to its cached copy, by the rules of the lock table (src/store/table/),
// and writes the result if the record's version is unchanged. If the requests change nothing, it
// reads the record to confirm the copy. So an acquire and a release cost one write each, and
// requests for the key that arrive meanwhile share the next write.
//
// A daemon counts a lease from when it first saw it, less the age that the service reports
// (moments.h). So a hold never expires for others before it does for its holder.
//
// If the service loses data, as in a restore, a grace period follows (grace_record.h).
#pragma once

#include <uv.h>

#include <functional>
#include <memory>
#include <string>

#include "src/base/clock.h"
#include "src/store/alarm.h"
#include "src/store/store.h"
#include "src/store/versioned/record_service.h"

namespace holdfast {

struct VersionedStoreOptions {
  std::unique_ptr<versioned::RecordService> service;
  const Clock* clock = nullptr;           // must outlive the store
  std::function<uint64_t()> random;       // for the tags of moments.h; must differ between daemons
  const WallClock* wall_clock = nullptr;  // null: Snapshot::wall_age is not used
  // The length of a grace period. 0: the service cannot lose data, so there are none.
  absl::Duration max_lease = {};
  bool no_grace = false;  // ends a grace period that runs at the start
  std::function<void(const std::string&)> log_error = nullptr;
};

// `loop` must outlive the store; its thread is the store's, and the service's.
std::unique_ptr<Store> MakeVersionedStore(VersionedStoreOptions options, uv_loop_t* loop);
// The same with the caller's timers, for simulations.
std::unique_ptr<Store> MakeVersionedStore(VersionedStoreOptions options, MakeAlarm make_alarm);

}  // namespace holdfast
