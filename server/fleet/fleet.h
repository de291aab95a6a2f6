// SPDX-License-Identifier: Apache-2.0
//
// Lets any daemon answer for all daemons on its store. It publishes this daemon's clients, waiters,
// losses and jobs in the store's directory, and completes the engine's answers with those of the
// others. Used on the loop's thread only.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "server/fleet/answer_queue.h"
#include "server/fleet/client_publisher.h"
#include "server/fleet/fleet_report.h"
#include "server/fleet/heartbeat.h"
#include "server/fleet/history_writer.h"
#include "server/fleet/job_monitor.h"
#include "server/fleet/job_writer.h"
#include "server/fleet/move_log.h"
#include "server/fleet/waiter_publisher.h"

namespace holdfast::server {

class Fleet {
 public:
  // `self` has the fields that never change. Destroy it only after the store has stopped.
  Fleet(FleetContext context, v1::DaemonInfo self, const std::vector<MonitoredJob>& monitored_jobs);

  // Sees each command before the engine does.
  void OnCommand(const engine::Command& command) {
    if (const auto* const acquire = std::get_if<engine::Acquire>(&command)) {
      if (acquire->client != nullptr) clients_.AddCaller(acquire->client);
    } else if (const auto* const all = std::get_if<engine::AcquireAll>(&command)) {
      if (all->client != nullptr) clients_.AddCaller(all->client);
    } else if (const auto* const open = std::get_if<engine::OpenSession>(&command)) {
      if (open->resume) moves_.OnResume(*open);
    } else if (const auto* const closed = std::get_if<engine::ChannelClosed>(&command)) {
      moves_.OnChannelClosed(closed->channel);
    }
  }
  // The store is reachable again, or may have lost data.
  void Republish();
  // Called in each turn before the store's Flush().
  void Send();
  // Called in each turn with the engine's events. Removes the answers that need a lookup, and adds
  // those whose lookup is over. Returns whether another turn is needed to Send() something.
  bool Exchange(std::vector<engine::Event>& events, const engine::EngineStatus& status);

  // Without `with_activity` the report has the daemons only. Fails with UNAVAILABLE.
  void Report(bool with_activity, OnFleetReport done);
  std::vector<JobStatus> job_statuses() const { return job_monitor_.statuses(); }
  const std::string& daemon_id() const { return context_.daemon_id; }
  void set_admin_address(const std::string& address) { heartbeat_.set_admin_address(address); }
  // Writes the remaining history and the last heartbeat, and then calls `done`.
  void SignOff(const std::function<void()>& done);
  // Whether events of jobs are unwritten, and the store is up.
  bool IsWritingJobs() const;

 private:
  // Returns true if it has taken the event.
  bool Hold(engine::Event& event);

  const FleetContext context_;
  Heartbeat heartbeat_;
  ClientPublisher clients_;
  WaiterPublisher waiters_;
  HistoryWriter history_;
  MoveLog moves_;
  JobWriter jobs_;
  JobMonitor job_monitor_;
  std::vector<engine::Event> ready_;
  // Apart, so that a busy answer does not wait for a large report.
  AnswerQueue busy_answers_;
  AnswerQueue reports_;
  bool has_new_session_ = false;
};

}  // namespace holdfast::server
