// SPDX-License-Identifier: Apache-2.0
//
// The parts of an engine, lowest first. Each owns its records and calls those above it in this list
// only; tests/unit/engine_parts_test.py reads the same order from here and checks their includes.
#pragma once

#include <utility>

#include "src/engine/core/agenda.h"
#include "src/engine/core/announcer.h"
#include "src/engine/core/command_log.h"
#include "src/engine/core/keys.h"
#include "src/engine/core/outbox.h"
#include "src/engine/core/steps.h"
#include "src/engine/core/tenants.h"
#include "src/engine/holding/holds.h"
#include "src/engine/holding/loss_reports.h"
#include "src/engine/holding/quota_checks.h"
#include "src/engine/holding/reclaims.h"
#include "src/engine/holding/sessionless.h"
#include "src/engine/holding/watchdog.h"
#include "src/engine/lifecycle/drain_state.h"
#include "src/engine/lifecycle/operators.h"
#include "src/engine/lifecycle/revocations.h"
#include "src/engine/lifecycle/store_health.h"
#include "src/engine/multikey/sets.h"
#include "src/engine/observe/inspection.h"
#include "src/engine/observe/watching.h"
#include "src/engine/requests/grants.h"
#include "src/engine/requests/guard.h"
#include "src/engine/requests/releases.h"
#include "src/engine/requests/renewals.h"
#include "src/engine/requests/retries.h"
#include "src/engine/requests/takes.h"
#include "src/engine/session/health_reports.h"
#include "src/engine/session/resumes.h"
#include "src/engine/session/session_life.h"
#include "src/engine/session/sessions.h"
#include "src/engine/support/chores.h"
#include "src/engine/support/timers.h"
#include "src/engine/support/turn.h"
#include "src/engine/waiting/bounds.h"
#include "src/engine/waiting/deadlocks.h"
#include "src/engine/waiting/places.h"
#include "src/engine/waiting/queue.h"
#include "src/engine/waiting/scheduler.h"
#include "src/engine/waiting/wakeups.h"

namespace holdfast::engine {

struct Parts {
  Parts(EngineOptions options, IdSource* ids) : turn(std::move(options), ids) {}

  Turn turn;
  Timers timers;
  Chores chores;
  CommandLog log;
  Keys keys{&turn};
  Agenda agenda;
  Outbox outbox{&turn, &agenda};
  Tenants tenants{&turn};
  Sessions sessions{&turn, &timers, &tenants};
  Announcer announcer{&outbox};
  Steps steps{&turn, &agenda, &outbox, &log};
  LossReports loss_reports{&turn, &outbox, &sessions, &announcer, &keys, &steps};
  Holds holds{&turn, &agenda, &outbox, &timers, &log, &sessions, &announcer, &steps, &loss_reports};
  Watchdog watchdog{&turn, &outbox, &timers, &holds};
  Sessionless sessionless{&turn, &outbox, &timers};
  QuotaChecks quota_checks{&turn, &agenda, &outbox, &keys, &sessions, &holds, &sessionless};
  Guard guard{&turn, &outbox, &tenants, &sessions, &holds, &quota_checks};
  Wakeups wakeups{&turn, &agenda, &outbox, &timers, &keys, &steps};
  Places places{&turn, &agenda, &timers, &keys, &steps};
  Bounds bounds{&turn, &sessions, &holds, &tenants, &sessionless, &quota_checks};
  Queue queue{&turn, &agenda, &outbox, &timers, &log, &sessions, &steps, &holds, &bounds, &places};
  Scheduler scheduler{&turn,  &agenda, &outbox, &timers, &sessions, &keys,   &announcer,
                      &steps, &holds,  &bounds, &places, &queue,    &wakeups};
  Retries retries{&turn, &outbox, &log, &sessions, &holds};
  Deadlocks deadlocks{&turn, &outbox, &timers, &sessions, &keys, &holds, &queue};
  Grants grants{&turn,     &agenda,  &outbox, &sessions, &announcer, &steps,   &holds,
                &watchdog, &wakeups, &places, &queue,    &scheduler, &retries, &deadlocks};
  Takes takes{&turn,      &agenda, &outbox, &log,    &sessions, &keys,
              &announcer, &steps,  &holds,  &bounds, &queue,    &retries};
  Releases releases{&turn,  &agenda, &outbox, &log,   &sessions, &keys,
                    &steps, &holds,  &places, &queue, &wakeups,  &retries};
  Renewals renewals{&turn, &outbox, &log, &sessions, &holds, &watchdog, &retries};
  Sets sets{&turn,      &agenda, &outbox,   &timers, &log,     &sessions, &keys,
            &announcer, &holds,  &watchdog, &queue,  &retries, &takes,    &releases};
  Watching watching{&turn, &outbox, &announcer, &tenants};

  Resumes resumes{&turn,  &outbox,   &sessions, &keys,  &chores, &loss_reports,
                  &holds, &watchdog, &bounds,   &queue, &grants, &sets};
  SessionLife session_life{&turn,  &agenda, &outbox, &sessions, &chores,
                           &holds, &queue,  &sets,   &watching, &resumes};
  HealthReports health{&turn, &outbox, &timers, &chores, &sessions, &watchdog, &keys, &queue};
  Operators operators{&turn,   &agenda, &outbox,   &timers, &sessions,    &keys,
                      &chores, &holds,  &watchdog, &sets,   &session_life};
  Revocations revocations{&turn,     &outbox, &tenants, &sessions, &chores,      &holds,
                          &watchdog, &queue,  &sets,    &watching, &session_life};
  Inspection inspection{&turn, &outbox, &keys, &sessions, &holds, &queue};
  DrainState drain{&turn,   &outbox, &timers, &sessions, &keys,
                   &chores, &holds,  &queue,  &sets,     &session_life};
  Reclaims reclaims{&turn, &outbox, &holds};
  StoreHealth store_health{&turn,  &agenda,   &keys,      &chores,  &steps,
                           &holds, &watchdog, &scheduler, &reclaims};
};

}  // namespace holdfast::engine
