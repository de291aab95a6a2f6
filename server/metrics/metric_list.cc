// SPDX-License-Identifier: Apache-2.0
#include "server/metrics/metric_list.h"

#include <prometheus/text_serializer.h>

#include <limits>
#include <utility>

namespace holdfast::server {

MetricList& MetricList::Begin(std::string name, std::string help, prometheus::MetricType type) {
  families_.push_back({std::move(name), std::move(help), type, {}});
  return *this;
}

MetricList& MetricList::Counter(std::string name, std::string help) {
  return Begin(std::move(name), std::move(help), prometheus::MetricType::Counter);
}

MetricList& MetricList::Gauge(std::string name, std::string help) {
  return Begin(std::move(name), std::move(help), prometheus::MetricType::Gauge);
}

MetricList& MetricList::Histogram(std::string name, std::string help) {
  return Begin(std::move(name), std::move(help), prometheus::MetricType::Histogram);
}

void MetricList::Add(double value, Labels labels) {
  prometheus::ClientMetric& metric = families_.back().metric.emplace_back();
  metric.label = std::move(labels);
  metric.counter.value = metric.gauge.value = value;  // the family's type selects one
}

void MetricList::Add(const engine::Histogram& histogram, Labels labels) {
  prometheus::ClientMetric& metric = families_.back().metric.emplace_back();
  metric.label = std::move(labels);
  prometheus::ClientMetric::Histogram& to = metric.histogram;
  to.sample_sum = histogram.sum_seconds();
  for (size_t i = 0; i < histogram.buckets().size(); ++i) {
    to.sample_count += histogram.buckets()[i];
    to.bucket.push_back(
        {to.sample_count, static_cast<double>(engine::Histogram::kBoundsNs[i]) / 1e9});
  }
  to.bucket.back().upper_bound = std::numeric_limits<double>::infinity();
}

std::string MetricList::Serialize() const {
  return prometheus::TextSerializer().Serialize(families_);
}

}  // namespace holdfast::server
