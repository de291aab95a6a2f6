// SPDX-License-Identifier: Apache-2.0
//
// A store made of any service that keeps versioned records (record_service.h): ZooKeeper, etcd,
// PostgreSQL.
//
// A key is one record, with its holds, its line and what is kept back. Requests are carried out
// here, by the rules of the lock table (src/store/table/), on what is known of the record; then it
// is written where nobody else has written since, or read again where nothing changed. So an
// acquire and a release cost one write each, and requests of one key that come meanwhile share the
// next.
//
// Clocks: a daemon counts a hold's time from when it first saw it, less the age that the service
// reports (moments.h), so a hold never ends for others before it ends for its holder.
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
  std::function<uint64_t()> random;       // tags must differ between daemons
  const WallClock* wall_clock = nullptr;  // null: Snapshot::wall_age is not used
  // The length of a grace period. 0: the service cannot lose data, so there are none.
  absl::Duration max_lease = {};
  bool no_grace = false;  // ends a grace period that runs at the start
  std::function<void(const std::string&)> log_error = nullptr;
};

// `loop` must outlive the store; its thread is the store's, and the service's.
std::unique_ptr<Store> MakeVersionedStore(VersionedStoreOptions options, uv_loop_t* loop);
// The same with timers of the caller's, for a simulation.
std::unique_ptr<Store> MakeVersionedStore(VersionedStoreOptions options, MakeAlarm make_alarm);

}  // namespace holdfast
