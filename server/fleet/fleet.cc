// SPDX-License-Identifier: Apache-2.0
#include "server/fleet/fleet.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

constexpr absl::Duration kBusyLookupTimeout = absl::Milliseconds(100);
constexpr absl::Duration kReportLookupTimeout = absl::Seconds(1);

// After it nothing more reaches the channel; after DrainDone, whose channel is 0, no channel.
bool EndsChannel(const engine::Event& event) {
  return std::holds_alternative<engine::EndStream>(event.body) ||
         std::holds_alternative<engine::Detached>(event.body) ||
         std::holds_alternative<engine::DrainDone>(event.body);
}

}  // namespace

Fleet::Fleet(FleetContext context, v1::DaemonInfo self,
             const std::vector<MonitoredJob>& monitored_jobs)
    : context_(std::move(context)),
      heartbeat_(&context_, std::move(self)),
      clients_(&context_),
      waiters_(&context_),
      history_(&context_),
      moves_(&context_),
      jobs_(&context_),
      job_monitor_(&context_, monitored_jobs),
      busy_answers_(&context_, kBusyLookupTimeout, &ready_),
      reports_(&context_, kReportLookupTimeout, &ready_) {}

void Fleet::Republish() {
  heartbeat_.BeatSoon();
  clients_.Republish();
  waiters_.Republish();
}

void Fleet::Send() {
  has_new_session_ = false;
  clients_.Send();
  busy_answers_.Send();
  reports_.Send();
}

bool Fleet::Exchange(std::vector<engine::Event>& events, const engine::EngineStatus& status) {
  heartbeat_.Poll(status);
  waiters_.Poll(status);
  history_.Poll();
  jobs_.Poll();
  size_t kept = 0;
  for (engine::Event& event : events) {
    if (Hold(event)) continue;
    if (&event != &events[kept]) events[kept] = std::move(event);
    ++kept;
  }
  events.resize(kept);
  if (!ready_.empty()) {
    events.insert(events.begin(), std::make_move_iterator(ready_.begin()),
                  std::make_move_iterator(ready_.end()));
    ready_.clear();
  }
  return has_new_session_ || busy_answers_.has_unsent() || reports_.has_unsent();
}

bool Fleet::Hold(engine::Event& event) {
  if (const auto* const reply = std::get_if<engine::Reply>(&event.body)) {
    if (std::holds_alternative<engine::NotAcquired>(reply->result) ||
        std::holds_alternative<engine::NoneGranted>(reply->result)) {
      return busy_answers_.Hold(event);
    }
    const auto* const key = std::get_if<engine::InspectAnswer>(&reply->result);
    const bool is_report = key != nullptr
                               ? !key->token_only
                               : std::holds_alternative<engine::ListAnswer>(reply->result);
    return is_report && reports_.Hold(event);
  }
  const auto* const opened = std::get_if<engine::SessionOpened>(&event.body);
  if (opened != nullptr) moves_.OnOpened(event.channel, *opened);
  if (opened != nullptr && opened->client != nullptr) {
    clients_.AddSession(opened->session_id, opened->client);
    has_new_session_ = true;
  } else if (EndsChannel(event)) {
    busy_answers_.Release(event.channel, ready_);
    reports_.Release(event.channel, ready_);
  }
  return false;
}

void Fleet::Report(bool with_activity, OnFleetReport done) {
  ViewQuery query{.waiters = with_activity, .daemons = ViewQuery::Daemons::kAll};
  if (with_activity) query.history = {kLatestHistory};
  const auto on_view = [this, done = std::move(done)](const FleetView& view,
                                                      const absl::Status& status) {
    if (!status.ok()) {
      return done(
          Fail(absl::IsUnavailable(status) ? Reason::kStoreUnreachable : Reason::kStoreRefused, "",
               absl::StrCat("cannot list the daemons: ", status.message())));
    }
    done(ReportOf(view, heartbeat_.Describe(),
                  context_.engine.LongestWaits(kShortestPublishedWait, context_.clock.Now())));
  };
  ReadView(context_, query, NewView(context_), on_view);
}

bool Fleet::IsWritingJobs() const { return jobs_.has_work() && context_.engine.status().store_up; }

void Fleet::SignOff(const std::function<void()>& done) {
  heartbeat_.SignOff([this, done](const absl::Status&) {
    history_.SignOff([this, done] { jobs_.SignOff(done); });
  });
}

}  // namespace holdfast::server
