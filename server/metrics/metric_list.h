// SPDX-License-Identifier: Apache-2.0
//
// Builds prometheus-cpp's metric families from plain values, at scrape time.
//
//   list.Counter("holdfast_x_total", "Help.").Add(3, {{"outcome", "busy"}});
#pragma once

#include <prometheus/metric_family.h>

#include <string>
#include <vector>

#include "src/engine/telemetry/histogram.h"

namespace holdfast::server {

class MetricList {
 public:
  using Labels = std::vector<prometheus::ClientMetric::Label>;

  // Each of these begins a family.
  MetricList& Counter(std::string name, std::string help);
  MetricList& Gauge(std::string name, std::string help);
  MetricList& Histogram(std::string name, std::string help);

  // Adds a series to the family that was begun last.
  void Add(double value, Labels labels = {});
  void Add(const engine::Histogram& histogram, Labels labels = {});

  // In the text exposition format, version 0.0.4.
  std::string Serialize() const;

 private:
  MetricList& Begin(std::string name, std::string help, prometheus::MetricType type);

  std::vector<prometheus::MetricFamily> families_;
};

}  // namespace holdfast::server
