// SPDX-License-Identifier: Apache-2.0
//
// What all parts of the engine share: the environment, the tables of records, the timers and the
// outputs. A part gets one Context, and a pointer to each lower part that it calls (parts.h).
#pragma once

#include "src/engine/core/agenda.h"
#include "src/engine/core/command_log.h"
#include "src/engine/core/key_requests.h"
#include "src/engine/core/keys.h"
#include "src/engine/core/outbox.h"
#include "src/engine/core/tenants.h"
#include "src/engine/core/watch_publisher.h"
#include "src/engine/session/sessions.h"
#include "src/engine/support/deferred_tasks.h"
#include "src/engine/support/environment.h"
#include "src/engine/support/timers.h"

namespace holdfast::engine {

struct Context : Environment {
  using Environment::Environment;

  Timers timers;
  DeferredTasks tasks;
  CommandLog command_log;
  Agenda agenda;
  Outbox outbox{this, &agenda};
  WatchPublisher publisher{&outbox};
  Keys keys{this};
  KeyRequests requests{this, &agenda, &outbox, &command_log};
  Tenants tenants{this};
  Sessions sessions{this, &timers, &tenants};
};

}  // namespace holdfast::engine
