// SPDX-License-Identifier: Apache-2.0
#include "server/diagnosis/doctor.h"

#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/diagnosis/judge_access.h"
#include "server/diagnosis/judge_daemon.h"
#include "server/diagnosis/judge_fleet.h"
#include "server/diagnosis/judge_key.h"
#include "server/diagnosis/judge_losses.h"
#include "server/diagnosis/loop_questions.h"
#include "server/process/log.h"
#include "src/base/status.h"
#include "src/base/version.h"

namespace holdfast::server {
namespace {

constexpr size_t kMaxWaitingDiagnoses = 32;
constexpr size_t kMaxFindingBytes = 4096;

absl::Status DoctorStopped() { return Fail(Reason::kDraining, "", "the daemon is shutting down"); }

v1::Severity SeverityMessage(Severity severity) {
  switch (severity) {
    case Severity::kOk:
      return v1::SEVERITY_OK;
    case Severity::kSkipped:
      return v1::SEVERITY_SKIPPED;
    case Severity::kWarning:
      return v1::SEVERITY_WARNING;
    case Severity::kError:
      return v1::SEVERITY_ERROR;
  }
  return v1::SEVERITY_UNSPECIFIED;
}

// Findings quote servers, and a protobuf string that is not UTF-8 would fail the whole response.
std::string AsUtf8(const std::string& text) {
  return nlohmann::json::parse(nlohmann::json(text.substr(0, kMaxFindingBytes))
                                   .dump(-1, ' ', false, nlohmann::json::error_handler_t::replace))
      .get<std::string>();
}

void AddFindings(const Findings& findings, v1::DiagnoseResponse* response) {
  for (const Finding& finding : findings) {
    v1::Finding& message = *response->add_findings();
    message.set_severity(SeverityMessage(finding.severity));
    message.set_check(finding.check);
    message.set_subject(AsUtf8(finding.subject));
    message.set_message(AsUtf8(finding.message));
    message.set_why(AsUtf8(finding.why));
    message.set_fix(AsUtf8(finding.fix));
  }
}

void LogProblems(const Findings& findings) {
  for (const Finding& finding : findings) {
    if (finding.severity < Severity::kWarning) continue;
    const auto log = finding.severity == Severity::kError ? LogError : LogWarn;
    log(absl::StrCat(finding.message, ". ", finding.why, " ", finding.fix),
        {{"server", finding.subject.empty() ? "all" : finding.subject}});
  }
}

}  // namespace

Doctor::Doctor(EngineLoop* loop, StoreOptions store, FileChecks* files, const AccessControl* access,
               const Clock* clock, const WallClock* wall_clock)
    : loop_(*loop),
      store_(std::move(store)),
      files_(*files),
      access_(*access),
      clock_(*clock),
      wall_clock_(*wall_clock) {
  thread_ = std::thread([this] { Run(); });
}

void Doctor::Diagnose(std::optional<KeyName> key, MayInspect may_inspect, OnDone on_done) {
  absl::Status status = key.has_value() ? CheckNamespace(key->ns) : absl::OkStatus();
  if (key.has_value()) status.Update(CheckKey(key->key));
  if (status.ok()) {
    const std::lock_guard lock(mutex_);
    if (!stopping_ && waiting_.size() < kMaxWaitingDiagnoses) {
      waiting_.push_back({std::move(key), std::move(may_inspect), std::move(on_done)});
      return changed_.notify_one();
    }
    status = stopping_ ? DoctorStopped()
                       : Fail(Reason::kLimitReached, "diagnoses",
                              "too many diagnoses are waiting; try again later");
  }
  on_done(status);
}

void Doctor::LogUnsafeSettings() {
  const std::lock_guard lock(mutex_);
  if (std::exchange(settings_requested_, true)) return;
  settings_due_ = true;
  changed_.notify_one();
}

void Doctor::Stop() {
  {
    const std::lock_guard lock(mutex_);
    if (stopping_.exchange(true)) return;
  }
  changed_.notify_one();
  thread_.join();
}

void Doctor::Run() {
  std::unique_lock lock(mutex_);
  while (!stopping_ || !waiting_.empty()) {
    changed_.wait(lock, [this] { return stopping_ || settings_due_ || !waiting_.empty(); });
    const std::vector<Request> requests = std::exchange(waiting_, {});
    const bool logs_settings = std::exchange(settings_due_, false);
    lock.unlock();
    if (logs_settings) LogProblems(DiagnoseAtStart(store_, NewTimer()));
    if (!requests.empty()) Serve(requests);
    lock.lock();
  }
}

void Doctor::Serve(const std::vector<Request>& requests) {
  const Findings of_store = stopping_ ? Findings() : DiagnoseStore(store_, NewTimer());
  const FileReport files = files_.Report();

  // The questions are all sent first, so that they share one timeout.
  const LoopQuestions ask(&loop_, &clock_);
  const std::optional<LoopSnapshot> snapshot = ask.Snapshot();
  std::optional<LoopQuestions::Inspection> hot_key;
  if (snapshot.has_value() && !snapshot->stats.crowded_key.key.empty()) {
    hot_key = ask.Inspect(snapshot->stats.crowded_key);
  }
  LoopQuestions::FleetQuestion fleet_question = ask.Fleet(/*with_activity=*/true);
  LoopQuestions::HandoverQuestion handover_question = ask.Handovers();
  std::vector<std::optional<LoopQuestions::Inspection>> keys;
  keys.reserve(requests.size());
  for (const Request& request : requests) {
    keys.push_back(request.key ? std::optional(ask.Inspect(*request.key)) : std::nullopt);
  }

  const absl::StatusOr<engine::InspectAnswer> hot_state =
      hot_key.has_value() ? ask.Await(*hot_key) : engine::InspectAnswer();
  const absl::StatusOr<FleetReport> fleet = ask.Await(fleet_question);
  const auto handovers = ask.Await(handover_question);
  for (size_t i = 0; i < requests.size(); ++i) {
    const Request& request = requests[i];
    auto& inspection = keys[i];
    const KeyLabel label = [&request](const KeyName& name) {
      return request.may_inspect(name) ? name.ToString() : "a key that you may not inspect";
    };
    Findings findings;
    JudgeDaemon(snapshot, MaskStoreUrl(store_.url), &findings);
    if (request.key && inspection) JudgeKey(*request.key, ask.Await(*inspection), &findings);
    if (snapshot.has_value()) {
      const engine::KeyHistory own = IncidentsOf(*snapshot);
      JudgeActivity(*snapshot, &findings);
      JudgeLosses(own, fleet.ok() ? fleet->incidents : own, label,
                  Check(&findings, "recent-losses"));
      JudgeHotKey(hot_state, label, &findings);
      JudgeFleet(fleet, own, label, &findings);
      if (handovers.ok()) JudgeHandovers(*handovers, &findings);
      if (access_.has_policy()) JudgePolicyEffects(access_.denials(), *snapshot, &findings);
    }
    JudgeFiles(files, absl::FromUnixMillis(wall_clock_.UnixMillis()), &findings);
    v1::DiagnoseResponse response;
    response.set_daemon_id(store_.daemon_id);
    response.set_version(std::string(Version()));
    AddFindings(findings, &response);
    AddFindings(of_store, &response);
    request.on_done(stopping_ ? absl::StatusOr<v1::DiagnoseResponse>(DoctorStopped()) : response);
  }
}

}  // namespace holdfast::server
