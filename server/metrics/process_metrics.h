// SPDX-License-Identifier: Apache-2.0
#pragma once

#include "server/metrics/metric_list.h"

namespace holdfast::server {

// Adds the `process_*` metrics that Prometheus's client libraries export, except the start time.
// prometheus-cpp has no collector for them. Those that /proc cannot supply are left out.
void AddProcessMetrics(MetricList& list);

}  // namespace holdfast::server
