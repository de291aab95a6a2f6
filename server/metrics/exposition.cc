// SPDX-License-Identifier: Apache-2.0
#include "server/metrics/exposition.h"

#include <algorithm>

#include "server/metrics/metric_list.h"
#include "server/metrics/process_metrics.h"

namespace holdfast::server {
namespace {

using engine::NamespaceStats;

// Kubernetes service discovery attaches a label `namespace` to each target.
constexpr char kNamespaceLabel[] = "lock_namespace";

double SeriesValue(uint64_t count) { return static_cast<double>(count); }
double SeriesValue(absl::Duration duration) { return absl::ToDoubleSeconds(duration); }
double SeriesValue(absl::Time time) { return absl::ToDoubleSeconds(time - absl::UnixEpoch()); }
const engine::Histogram& SeriesValue(const engine::Histogram& histogram) { return histogram; }

template <typename Field>
void AddByNamespace(MetricList& family, const engine::Stats& stats, Field NamespaceStats::*field) {
  for (const NamespaceStats& ns : stats.namespaces) {
    family.Add(SeriesValue(ns.*field), {{kNamespaceLabel, ns.name}});
  }
}

template <typename Counts>
void AddByNamespaceAnd(const std::string& label, absl::Span<const absl::string_view> values,
                       MetricList& family, const engine::Stats& stats,
                       Counts NamespaceStats::*counts) {
  for (const NamespaceStats& ns : stats.namespaces) {
    for (size_t i = 0; i < values.size(); ++i) {
      if (values[i].empty()) continue;
      family.Add(SeriesValue((ns.*counts)[i]),
                 {{kNamespaceLabel, ns.name}, {label, std::string(values[i])}});
    }
  }
}

void AddLockMetrics(const engine::Stats& stats, MetricList& list) {
  list.Counter("holdfast_acquires_total", "Finished acquire requests by outcome.");
  AddByNamespaceAnd("outcome", engine::kAcquireOutcomeNames, list, stats,
                    &NamespaceStats::acquires);
  list.Counter("holdfast_losses_total", "Session locks that ended without a release, by reason.");
  AddByNamespaceAnd("reason", engine::kLossReasonNames, list, stats, &NamespaceStats::losses);

  list.Histogram("holdfast_wait_duration_seconds",
                 "Time until an acquire was granted or timed out.");
  AddByNamespace(list, stats, &NamespaceStats::wait);
  list.Histogram("holdfast_hold_duration_seconds", "Time for which ended session locks were held.");
  AddByNamespace(list, stats, &NamespaceStats::hold);

  list.Gauge("holdfast_holds", "Locks held by the sessions of this daemon.");
  AddByNamespace(list, stats, &NamespaceStats::holds);
  list.Gauge("holdfast_waiters", "Acquire requests in the wait queues of this daemon.");
  AddByNamespace(list, stats, &NamespaceStats::waiters);
  list.Gauge("holdfast_oldest_hold_age_seconds", "Age of the oldest session lock, or 0.");
  AddByNamespace(list, stats, &NamespaceStats::oldest_hold);
  list.Gauge("holdfast_oldest_wait_age_seconds", "Age of the oldest waiting request, or 0.");
  AddByNamespace(list, stats, &NamespaceStats::oldest_wait);

  list.Histogram("holdfast_renewal_lateness_seconds",
                 "Time from a third of the lease until the store confirmed its renewal.")
      .Add(stats.renewals.lateness);
  list.Counter("holdfast_late_renewals_total", "Renewals confirmed after half of the lease.")
      .Add(SeriesValue(stats.renewals.late));
}

void AddStoreMetrics(const LoopSnapshot& loop, MetricList& list) {
  const engine::StoreStats& store = loop.stats.store;
  list.Gauge("holdfast_store_up", "Whether the store is reachable and accepts writes.")
      .Add(loop.status.store_up && !loop.store_refusing ? 1 : 0);
  list.Gauge("holdfast_store_member_up", "Whether this server of a Redlock is reachable.");
  for (const StoreMember& member : loop.store_members) {
    list.Add(member.up ? 1 : 0, {{"member", member.name}});
  }
  list.Histogram("holdfast_store_request_duration_seconds", "Latency of store requests.");
  for (size_t i = 0; i < store.latency.size(); ++i) {
    list.Add(store.latency[i], {{"operation", std::string(engine::kStoreOperationNames[i])}});
  }
  list.Counter("holdfast_store_errors_total", "Store requests that failed.")
      .Add(SeriesValue(store.errors));
  list.Counter("holdfast_store_reconnects_total", "Times the store became reachable again.")
      .Add(SeriesValue(std::max<uint64_t>(store.connects, 1) - 1));
  list.Counter("holdfast_store_data_losses_total",
               "Restarts, flushes and failovers in which the store may have lost locks.")
      .Add(SeriesValue(store.data_losses));
  list.Counter("holdfast_grace_periods_total", "Grace periods that began.")
      .Add(SeriesValue(store.grace_periods));
  list.Gauge("holdfast_grace_period_remaining_seconds", "Time left in the grace period, or 0.")
      .Add(SeriesValue(std::max(loop.status.grace_until - loop.at, absl::ZeroDuration())));
}

void AddJobMetrics(const std::vector<JobStatus>& jobs, MetricList& list) {
  if (jobs.empty()) return;
  const auto add = [&](absl::Time JobStatus::*time) {
    for (const JobStatus& job : jobs) {
      list.Add(SeriesValue(job.*time),
               {{"key", std::string(job.name.key)}, {kNamespaceLabel, std::string(job.name.ns)}});
    }
  };
  list.Gauge("holdfast_job_last_success_timestamp_seconds",
             "When a monitored job last succeeded at any daemon, in Unix time, or 0.");
  add(&JobStatus::last_success);
  list.Gauge("holdfast_job_deadline_timestamp_seconds",
             "When a monitored job must have succeeded again, in Unix time.");
  add(&JobStatus::deadline);
}

void AddAccessMetrics(const engine::Stats& stats, const ProcessFacts& process, MetricList& list) {
  list.Counter("holdfast_denials_total", "Requests that the policy refused, by action.");
  for (size_t i = 0; i < process.denials.size(); ++i) {
    list.Add(SeriesValue(process.denials[i].total), {{"action", std::string(kDenialKindNames[i])}});
  }
  list.Counter("holdfast_revoked_locks_total", "Session locks that a policy change ended.")
      .Add(SeriesValue(stats.revocations.holds));
}

void AddFileMetrics(const FileReport& files, MetricList& list) {
  if (!files.statuses.empty()) {
    list.Gauge("holdfast_config_file_valid",
               "Whether the current version of a file can be loaded.");
  }
  for (const auto& [file, status] : files.statuses) list.Add(status.ok() ? 1 : 0, {{"file", file}});
  if (!files.expiries.empty()) {
    list.Gauge("holdfast_certificate_file_expiry_timestamp_seconds",
               "The earliest expiry of the certificates in a file, in Unix time.");
  }
  for (const auto& [file, expiry] : files.expiries)
    list.Add(SeriesValue(expiry.at), {{"file", file}});
}

void AddDaemonMetrics(const Observation& observed, const ProcessFacts& process, MetricList& list) {
  const engine::EngineStatus& status = observed.loop->status;
  list.Gauge("holdfast_exited_daemon_losses",
             "Locks lost in the last 10 minutes at daemons of this store that no longer run.");
  for (const auto& [reason, locks] : process.exit_losses)
    list.Add(SeriesValue(locks), {{"reason", reason}});
  list.Gauge("holdfast_sessions", "Open sessions.").Add(SeriesValue(status.sessions));
  list.Gauge("holdfast_draining", "Whether the daemon is shutting down.")
      .Add(status.draining ? 1 : 0);
  list.Histogram("holdfast_event_loop_lag_seconds", "Delay until the event loop ran a probe task.")
      .Add(observed.loop_lag);
  if (process.certificate_expiry.has_value()) {
    list.Gauge("holdfast_tls_certificate_expiry_timestamp_seconds",
               "When the serving certificate expires, in Unix time.")
        .Add(SeriesValue(*process.certificate_expiry));
  }
  list.Gauge("holdfast_build_info", "Always 1; the labels give the version, commit and store type.")
      .Add(1, {{"commit", process.commit},
               {"store", process.store_scheme},
               {"version", process.version}});
  list.Gauge("process_start_time_seconds", "When the daemon started, in Unix time.")
      .Add(SeriesValue(process.started));
}

}  // namespace

std::string RenderMetrics(const Observation& observed, const ProcessFacts& process) {
  MetricList list;
  AddLockMetrics(observed.loop->stats, list);
  AddStoreMetrics(*observed.loop, list);
  AddJobMetrics(observed.loop->jobs, list);
  AddAccessMetrics(observed.loop->stats, process, list);
  AddFileMetrics(process.files, list);
  AddDaemonMetrics(observed, process, list);
  AddProcessMetrics(list);
  return list.Serialize();
}

}  // namespace holdfast::server
