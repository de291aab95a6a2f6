// SPDX-License-Identifier: Apache-2.0
#include "server/admin/console_api.h"

#include <algorithm>
#include <future>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "server/admin/blocking_call.h"
#include "server/admin/console_json.h"
#include "server/admin/probes.h"
#include "server/codec/convert.h"
#include "server/diagnosis/doctor.h"
#include "server/diagnosis/loop_questions.h"
#include "server/front/key_pages.h"
#include "src/base/version.h"

namespace holdfast::server {
namespace {

using nlohmann::json;

// Bounds of one listing. A response that reaches one of them is marked as truncated.
constexpr size_t kMaxRows = 20'000;
constexpr size_t kMaxListingBytes = size_t{16} << 20;
constexpr absl::Duration kMaxListingTime = absl::Seconds(5);
constexpr std::chrono::seconds kDiagnosisTimeout{10};

// `wanted` is in lower case.
bool MatchesSearch(const engine::InspectAnswer& lock, const std::string& wanted) {
  const auto has = [&](absl::string_view text) {
    return absl::StrContains(absl::AsciiStrToLower(text), wanted);
  };
  return wanted.empty() || has(lock.report.name.key) ||
         std::ranges::any_of(lock.report.holders, has, &HolderState::note) ||
         std::ranges::any_of(lock.clients, [&](const engine::ClientPtr& client) {
           return client != nullptr &&
                  (has(client->name) || has(client->host) || has(client->daemon_id));
         });
}

size_t TextBytes(const engine::InspectAnswer& lock) {
  size_t bytes = lock.report.name.key.size();
  for (const HolderState& holder : lock.report.holders) bytes += sizeof holder + holder.note.size();
  return bytes;
}

absl::StatusOr<v1::ForceReleaseRequest> ParseForceRelease(const HttpRequest& request) {
  // Another site cannot send this type without a preflight request, which is refused.
  if (!absl::StartsWith(request.Header("content-type"), "application/json")) {
    return absl::InvalidArgumentError("the content type must be application/json");
  }
  v1::ForceReleaseRequest message;
  if (!FromJson(request.body, message)) {
    return absl::InvalidArgumentError(
        "the body must be a ForceReleaseRequest in JSON, in UTF-8 and without a Content-Encoding");
  }
  if (absl::StripAsciiWhitespace(message.note()).empty()) {
    return absl::InvalidArgumentError("note must give a reason");
  }
  return message;
}

}  // namespace

absl::StatusOr<std::string> ConsoleApi::Handle() const {
  const Result result = Dispatch();
  if (!result.ok()) return result.status();
  return result->dump(-1, ' ', false, json::error_handler_t::replace);
}

ConsoleApi::Result ConsoleApi::Dispatch() const {
  const std::string route = absl::StrCat(request_.method, " ", request_.path);
  if (route == "GET /api/status") return Status();
  if (route == "GET /api/losses") return Losses();
  if (route == "GET /api/locks") return Locks();
  if (route == "GET /api/key") return Key();
  if (route == "GET /api/sessions") return Sessions();
  if (route == "GET /api/daemons") return Daemons();
  if (route == "GET /api/doctor") return Findings();
  if (route == "POST /api/force-release") return ForceRelease();
  return absl::NotFoundError("the console's API has no such method and path");
}

SharedText ConsoleApi::Namespace() const {
  return NamespaceOr(request_.Query("namespace"), front_.default_namespace);
}

absl::Status ConsoleApi::RequireAdmin() const {
  return front_.access->Authorize(user_.principal, user_.peer, engine::Action::kAdmin);
}

absl::Status ConsoleApi::Refused(const absl::Status& status) const {
  front_.access->Audit(user_.principal, user_.peer, status);
  return status;
}

ConsoleApi::Result ConsoleApi::Status() const {
  const Observation observed = monitor_.Observe();
  const BootTime now = front_.clock->Now();
  const AccessControl& access = *front_.access;
  const bool is_admin = access.Allows(user_.principal, engine::Action::kAdmin);
  json status = {{"host", front_.host},
                 {"daemonId", front_.daemon_id},
                 {"version", std::string(Version())},
                 {"store", is_admin ? front_.loop->store_description() : ""},
                 {"defaultNamespace", std::string(front_.default_namespace)},
                 {"hasPolicy", access.has_policy()},
                 {"authenticated", user_.authenticated},
                 {"principal", std::string(user_.principal.name)}};
  for (const char* list : {"namespaces", "checks", "samples", "incidents"}) {
    status[list] = json::array();
  }
  for (const engine::NamespaceStats& ns : observed.loop->stats.namespaces) {
    if (CheckNamespace(ns.name).ok()) status["namespaces"].push_back(ns.name);
  }
  for (const HealthCheck& check : CheckHealth(observed)) {
    status["checks"].push_back({{"name", check.name}, {"failure", check.failure}});
  }
  for (const Sample& sample : monitor_.RecentSamples()) {
    status["samples"].push_back(ToJson(sample, now));
  }
  for (const engine::HistoryEvent& incident : observed.loop->incidents) {
    const bool visible =
        incident.name.key.empty()
            ? is_admin
            : access.Allows(user_.principal, engine::Action::kInspect, incident.name);
    if (visible) status["incidents"].push_back(ToJson(incident, now));
  }
  return status;
}

ConsoleApi::Result ConsoleApi::Losses() const {
  const LoopQuestions ask(front_.loop, front_.clock);
  LoopQuestions::FleetQuestion question = ask.Fleet(/*with_activity=*/true);
  const absl::StatusOr<FleetReport> report = ask.Await(question);
  if (!report.ok()) return report.status();
  const engine::KeyHistory& history = report->incidents;
  json losses = {{"ages", json::array()}};
  for (const engine::HistoryEvent& event : history.events) {
    if (event.kind == engine::HistoryEvent::Kind::kLost &&
        front_.access->Allows(user_.principal, engine::Action::kInspect, event.name)) {
      losses["ages"].push_back(absl::ToDoubleSeconds(history.now - event.at));
    }
  }
  if (!history.gap_cause.empty())
    losses["gapAge"] = absl::ToDoubleSeconds(history.now - history.gap_end);
  return losses;
}

ConsoleApi::Result ConsoleApi::Locks() const {
  const std::string search = absl::AsciiStrToLower(request_.Query("search"));
  const BootTime deadline = front_.clock->Now() + kMaxListingTime;
  json locks = json::array();
  size_t bytes = 0;
  KeyPages pages(std::string(Namespace()), "", /*include_awaited=*/true);
  do {
    absl::StatusOr<engine::ListAnswer> page =
        CallEngine<engine::ListAnswer>(front_, pages.Next(HeadFor(front_, user_)));
    if (!page.ok()) return Refused(page.status());
    for (const engine::InspectAnswer& lock : pages.Take(*std::move(page))) {
      if (!MatchesSearch(lock, search)) continue;
      locks.push_back(ToJson(lock));
      bytes += TextBytes(lock);
    }
  } while (!pages.complete() && locks.size() < kMaxRows && bytes < kMaxListingBytes &&
           front_.clock->Now() < deadline);
  return json{{"locks", std::move(locks)}, {"truncated", !pages.complete()}};
}

ConsoleApi::Result ConsoleApi::Key() const {
  const absl::StatusOr<engine::InspectAnswer> answer = CallEngine<engine::InspectAnswer>(
      front_, engine::Inspect{.head = HeadFor(front_, user_),
                              .name = {Namespace(), request_.Query("key")},
                              .history = true});
  if (!answer.ok()) return Refused(answer.status());
  v1::InspectResponse response;
  ToMessage(*answer, response);
  return ToJson(response);
}

ConsoleApi::Result ConsoleApi::Sessions() const {
  if (absl::Status allowed = RequireAdmin(); !allowed.ok()) return allowed;
  v1::ListSessionsResponse all;
  uint64_t next = 0;
  do {
    const absl::StatusOr<engine::SessionsAnswer> page = CallEngine<engine::SessionsAnswer>(
        front_, engine::ListSessions{HeadFor(front_, user_), next});
    if (!page.ok()) return Refused(page.status());
    for (const engine::SessionState& session : page->sessions) {
      ToMessage(session, *all.add_sessions());
    }
    next = page->next;
  } while (next != 0 && static_cast<size_t>(all.sessions_size()) < kMaxRows);
  return json{{"sessions", ToJson(all).value("sessions", json::array())}, {"truncated", next != 0}};
}

ConsoleApi::Result ConsoleApi::Daemons() const {
  if (absl::Status allowed = RequireAdmin(); !allowed.ok()) return allowed;
  const LoopQuestions ask(front_.loop, front_.clock);
  LoopQuestions::FleetQuestion question = ask.Fleet(/*with_activity=*/false);
  const absl::StatusOr<FleetReport> report = ask.Await(question);
  if (!report.ok()) return report.status();
  return ToJson(report->daemons);
}

ConsoleApi::Result ConsoleApi::Findings() const {
  if (absl::Status allowed = RequireAdmin(); !allowed.ok()) return allowed;
  using Diagnosis = absl::StatusOr<v1::DiagnoseResponse>;
  const auto promise = std::make_shared<std::promise<Diagnosis>>();
  std::future<Diagnosis> future = promise->get_future();
  const auto may_inspect = [access = front_.access,
                            principal = user_.principal](const KeyName& name) {
    return access->Allows(principal, engine::Action::kInspect, name);
  };
  front_.doctor->Diagnose(std::nullopt, may_inspect, [promise](Diagnosis diagnosis) {
    promise->set_value(std::move(diagnosis));
  });
  if (future.wait_for(kDiagnosisTimeout) != std::future_status::ready) {
    return absl::UnavailableError(
        "the store is slow to respond; run `holdfast doctor`, which waits longer");
  }
  const Diagnosis diagnosis = future.get();
  if (!diagnosis.ok()) return diagnosis.status();
  return ToJson(*diagnosis);
}

ConsoleApi::Result ConsoleApi::ForceRelease() const {
  absl::StatusOr<v1::ForceReleaseRequest> message = ParseForceRelease(request_);
  if (!message.ok()) return message.status();
  absl::StatusOr<engine::ForceRelease> command =
      ToForceRelease(*std::move(message), HeadFor(front_, user_), front_.default_namespace);
  if (!command.ok()) return command.status();
  absl::Status allowed = front_.access->Authorize(user_.principal, user_.peer,
                                                  engine::Action::kForceRelease, command->name);
  if (!allowed.ok()) return allowed;
  AuditResult audit = Audit(*command, user_.peer);
  const absl::StatusOr<engine::ForceAnswer> answer =
      CallEngine<engine::ForceAnswer>(front_, *std::move(command), std::move(audit));
  if (!answer.ok()) return answer.status();
  v1::ForceReleaseResponse response;
  ToMessage(*answer, response);
  return ToJson(response);
}

}  // namespace holdfast::server
