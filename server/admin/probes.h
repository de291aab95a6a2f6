// SPDX-License-Identifier: Apache-2.0
//
// /livez, /startupz and /readyz. A response has one line for each check, in the format of the
// Kubernetes API server, and the status 200 or 503.
#pragma once

#include <string>
#include <vector>

#include "server/admin/startup_wait.h"
#include "server/http/message.h"
#include "server/metrics/monitor.h"

namespace holdfast::server {

struct HealthCheck {
  std::string name;
  std::string failure;  // empty: it passes
};

// All checks of /readyz.
std::vector<HealthCheck> CheckHealth(const Observation& observed);

// The event loop runs. The store does not count: restarting the daemon cannot fix it.
HttpResponse Livez(const Observation& observed);
// The daemon has reached its store at least once and, if replicas must acknowledge grants, has
// got a lock. Or `wait` is over.
HttpResponse Startupz(const Observation& observed, StartupWait& wait);
// The daemon can grant locks now. Each `exclude` parameter names checks to ignore.
HttpResponse Readyz(const Observation& observed, StartupWait& wait, const HttpRequest& request);

}  // namespace holdfast::server
