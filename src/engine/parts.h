// SPDX-License-Identifier: Apache-2.0
//
// The parts of the engine, lowest first. Each gets the shared context and the earlier parts that it
// calls. tests/unit/engine_parts_test.py checks that no part includes a later one.
#pragma once

#include <utility>

#include "src/engine/core/context.h"
#include "src/engine/holding/holds.h"
#include "src/engine/holding/loss_reports.h"
#include "src/engine/holding/usage_tracker.h"
#include "src/engine/holding/watchdog.h"
#include "src/engine/lifecycle/authorizer.h"
#include "src/engine/lifecycle/drainer.h"
#include "src/engine/lifecycle/operators.h"
#include "src/engine/lifecycle/store_recovery.h"
#include "src/engine/multikey/acquire_sets.h"
#include "src/engine/observe/inspection.h"
#include "src/engine/observe/watches.h"
#include "src/engine/requests/acquires.h"
#include "src/engine/requests/grants.h"
#include "src/engine/requests/releases.h"
#include "src/engine/requests/renewals.h"
#include "src/engine/requests/retries.h"
#include "src/engine/session/health_reports.h"
#include "src/engine/session/resumes.h"
#include "src/engine/session/session_lifecycle.h"
#include "src/engine/waiting/admission.h"
#include "src/engine/waiting/deadlocks.h"
#include "src/engine/waiting/scheduler.h"
#include "src/engine/waiting/shared_queue.h"
#include "src/engine/waiting/wait_queue.h"

namespace holdfast::engine {

struct Parts {
  Parts(EngineOptions options, IdSource* ids) : ctx(std::move(options), ids) {}

  Context ctx;
  LossReports loss_reports{&ctx};
  Holds holds{&ctx, &loss_reports};
  Watchdog watchdog{&ctx, &holds};
  UsageTracker usage{&ctx, &holds};
  Admission admission{&ctx, &holds, &usage};
  SharedQueue shared_queue{&ctx};
  WaitQueue queue{&ctx, &admission, &shared_queue};
  Scheduler scheduler{&ctx, &holds, &admission, &shared_queue, &queue};
  Deadlocks deadlocks{&ctx, &queue};
  Retries retries{&ctx, &holds};
  Grants grants{&ctx, &holds, &watchdog, &shared_queue, &queue, &scheduler, &deadlocks, &retries};
  Acquires acquires{&ctx, &admission, &queue, &retries};
  Releases releases{&ctx, &holds, &shared_queue, &queue, &scheduler, &retries};
  Renewals renewals{&ctx, &holds, &watchdog, &retries};
  AcquireSets sets{&ctx, &holds, &watchdog, &queue, &retries, &acquires, &releases};
  Watches watches{&ctx};
  Inspection inspection{&ctx, &holds, &queue};
  Resumes resumes{&ctx, &loss_reports, &holds, &watchdog, &admission, &queue, &grants, &sets};
  SessionLifecycle lifecycle{&ctx, &holds, &queue, &sets, &watches, &resumes, &releases};
  HealthReports health{&ctx, &watchdog, &queue};
  Operators operators{&ctx, &holds, &watchdog, &sets, &lifecycle};
  Authorizer authorizer{&ctx, &holds, &watchdog, &usage, &queue, &sets, &watches, &lifecycle};
  Drainer drainer{&ctx, &holds, &queue, &sets, &lifecycle};
  StoreRecovery recovery{&ctx, &holds, &watchdog, &scheduler};

  // How many steps of deferred tasks may still run before the next Advance.
  size_t steps_left = ctx.options.steps_per_turn;
};

}  // namespace holdfast::engine
