// SPDX-License-Identifier: Apache-2.0
#include "client/cli/common/report.h"

#include <iostream>
#include <nlohmann/json.hpp>

#include "absl/strings/str_cat.h"
#include "client/cli/common/advice.h"
#include "client/cli/common/connection.h"
#include "client/cli/common/exit_codes.h"
#include "client/cli/common/flag_names.h"
#include "client/cli/common/key_text.h"
#include "client/cli/common/mode.h"
#include "client/cli/common/quote.h"
#include "client/lib/convert.h"
#include "client/lib/transport_failure.h"
#include "client/lib/unary_calls.h"
#include "src/base/clock.h"
#include "src/base/durations.h"
#include "src/base/status.h"
#include "src/base/terminal_text.h"

namespace holdfast::cli {
namespace {

using client::FromMessage;
using nlohmann::json;

constexpr absl::Duration kInspectTimeout = absl::Seconds(1);

int64_t Millis(const google::protobuf::Duration& duration) {
  return absl::ToInt64Milliseconds(FromMessage(duration));
}

std::string RefusalReason(const v1::AcquireResponse& answer) {
  const std::string name = v1::NotAcquiredReason_Name(answer.reason());
  const absl::string_view prefix = "NOT_ACQUIRED_REASON_";
  return name.substr(std::min(prefix.size(), name.size()));
}

json CycleOf(const v1::AcquireResponse& answer) {
  json cycle = json::array();
  for (const v1::CycleStep& step : answer.cycle()) {
    cycle.push_back({{"namespace", step.namespace_()},
                     {"key", step.key()},
                     {"owner_fingerprint", step.owner_fingerprint()},
                     {"note", step.note()}});
  }
  return cycle;
}

// "... a deadlock: 1a2b (job 7) waits for a, held by 3c4d, which waits for b, held by 1a2b".
std::string DescribeCycle(const std::string& key, const v1::AcquireResponse& answer) {
  const int steps = answer.cycle_size();
  std::string text = absl::StrCat(key, " cannot be acquired because of a deadlock: ");
  for (int i = 0; i < steps; ++i) {
    const v1::CycleStep& step = answer.cycle(i);
    const std::string& holder = answer.cycle((i + 1) % steps).owner_fingerprint();
    absl::StrAppend(&text, i == 0 ? step.owner_fingerprint() : ", which",
                    step.note().empty() ? "" : absl::StrCat(" (", Plain(step.note()), ")"),
                    " waits for ",
                    step.key().empty() ? "a key that you may not inspect" : step.key(),
                    ", held by ", holder.empty() ? "another owner" : holder);
  }
  return absl::StrCat(
      text, ". Release your locks and retry, and acquire keys in the same order everywhere");
}

// A refusal has neither blockers nor the waiters of other daemons, so this asks for them. If that
// fails, or the key has been released since, the refusal has to do.
v1::KeyState RefusedState(const GlobalOptions& global, const std::string& key,
                          const v1::AcquireResponse& answer) {
  v1::InspectRequest request;
  request.set_namespace_(global.ns);
  request.set_key(key);
  v1::InspectResponse response;
  const auto inspect = [&](v1::LockService::Stub& stub, grpc::ClientContext& context) {
    return stub.Inspect(&context, request, &response);
  };
  const bool may_ask =
      !answer.holders_hidden() && answer.reason() != v1::NOT_ACQUIRED_REASON_DEADLOCK;
  if (const auto daemons = DaemonsOf(global); may_ask && daemons.ok()) {
    const MachineClock clock;
    const BootTime deadline = clock.Now() + kInspectTimeout;
    bool answered = false;
    for (size_t left = client::SplitAddresses(global.address).size(); left > 0 && !answered;
         --left) {
      answered =
          (*daemons)->calls.Once(inspect, {}, {}, (deadline - clock.Now()) / left).status.ok();
    }
    if (answered && !response.state().blockers().empty()) return response.state();
  }
  v1::KeyState state;
  *state.mutable_holders() = answer.holders();
  state.set_queue_length(answer.queue_length());
  return state;
}

std::string DescribeRefusal(const v1::AcquireResponse& answer, const v1::KeyState& state) {
  return answer.holders_hidden() ? "; the policy does not let you see who holds it"
                                 : DescribeBusy(state);
}

// Bytes of a note that are no UTF-8 must not end the program.
std::string Line(const json& object) {
  return object.dump(-1, ' ', false, json::error_handler_t::replace) + "\n";
}

}  // namespace

void Report::Answer(const json& object, absl::string_view text) const {
  std::cout << EscapeUnicodeControls(global_.json ? Line(object) : std::string(text)) << std::flush;
}

void Report::Note(absl::string_view event, absl::string_view message) const {
  if (global_.json) {
    WriteError(Line({{"event", std::string(event)}, {"message", std::string(message)}}));
  } else {
    WriteError(absl::StrCat("holdfast: ", message, "\n"));
  }
}

void Report::Progress(absl::string_view event, absl::string_view message) const {
  if (!quiet_) Note(event, message);
}

void Report::Flush(absl::Duration timeout) const {
  if (errors_ != nullptr) errors_->Flush(timeout);
}

void Report::WriteError(std::string line) const {
  line = EscapeUnicodeControls(line);
  if (errors_ != nullptr) return errors_->Write(std::move(line));
  std::cerr << line;
}

int Report::CannotRun(const std::string& program, int error) const {
  Note("cannot_run", absl::StrCat("cannot run ", Plain(program), ": ", strerror(error)));
  return error == ENOENT ? kExitNotFound : kExitCannotRun;
}

int Report::Failure(const absl::Status& status) const {
  const std::string text = Explain(status, global_);
  if (!global_.json) {
    WriteError(absl::StrCat("holdfast: ", text, "\n"));
    return ExitCodeOf(status);
  }
  json error = {{"code", absl::StatusCodeToString(status.code())},
                {"reason", std::string(ReasonName(holdfast::ReasonOf(status)))},
                {"message", text}};
  if (const std::string field = FieldOf(status); !field.empty()) error["field"] = field;
  if (const auto retry = RetryAfterOf(status)) {
    error["retry_after_ms"] = absl::ToInt64Milliseconds(*retry);
  }
  WriteError(Line({{"error", error}}));
  return ExitCodeOf(status);
}

void Report::Busy(const std::string& key, const v1::AcquireResponse& answer) const {
  if (quiet_ && answer.reason() != v1::NOT_ACQUIRED_REASON_DEADLOCK) return;
  const v1::KeyState state = RefusedState(global_, key, answer);
  json object = {{"acquired", false},
                 {"key", key},
                 {"reason", RefusalReason(answer)},
                 {"queue_length", state.queue_length()},
                 {"holders", json::array()},
                 {"blockers", ToJson(state)["blockers"]}};
  std::string text = absl::StrCat(key, " is busy");
  if (answer.reason() == v1::NOT_ACQUIRED_REASON_WAIT_EXPIRED) {
    text = absl::StrCat("timed out waiting for ", key);
  }
  absl::StrAppend(&text, DescribeRefusal(answer, state));
  for (const v1::Holder& holder : state.holders()) object["holders"].push_back(ToJson(holder));
  if (answer.reason() == v1::NOT_ACQUIRED_REASON_DEADLOCK) {
    object["cycle"] = CycleOf(answer);
    text = DescribeCycle(key, answer);
  } else if (answer.holders_hidden()) {
    object["holders_hidden"] = true;
  }
  if (global_.json) {
    Answer(object, "");
  } else {
    WriteError(absl::StrCat("holdfast: ", text, "\n"));
  }
}

void Report::Waiting(const std::string& key, const v1::AcquireResponse& answer) const {
  if (quiet_) return;
  Note("waiting_for_lock",
       absl::StrCat("waiting for ", key,
                    DescribeRefusal(answer, RefusedState(global_, key, answer))));
}

std::string Explain(const absl::Status& status, const GlobalOptions& global) {
  const std::string responder = client::AddressOf(status);
  const std::string& address = responder.empty() ? global.address : responder;
  std::string words = MessageWithFlags(status);
  const auto retry = RetryAfterOf(status);
  const std::string later =
      retry.has_value() ? absl::StrCat(" Try again in ", DurationText(*retry), ".") : "";
  switch (holdfast::ReasonOf(status)) {
    case Reason::kUnspecified:
      if (!client::IsUnreachable(status)) return words;
      // gRPC says the same several times over; the cause comes last.
      if (const size_t cause = words.rfind(": "); cause != std::string::npos) {
        words.erase(0, cause + 2);
      }
      return absl::StrCat("cannot reach a daemon at ", global.address, " (", words, "). ",
                          HowToReach(client::TransportFailureOf(status), !global.tls.ca.empty(),
                                     !global.tls.cert.empty()));
    case Reason::kStoreUnreachable:
    case Reason::kStoreRefused:
      return absl::StrCat("the daemon at ", address, " reports: ", words,
                          ". Run `holdfast doctor`, or see the daemon's log.", later);
    case Reason::kGracePeriod:
      return absl::StrCat("the daemon at ", address, " grants no locks yet: ", words, ".");
    case Reason::kDraining:
      return absl::StrCat("the daemon at ", address, " reports: ", words, ".", later);
    case Reason::kUnauthenticated:
      return absl::StrCat(words,
                          ". Set a valid token with --auth-token-file or HOLDFAST_AUTH_TOKEN, or a "
                          "client certificate with --tls-cert.");
    case Reason::kPermissionDenied:
      return absl::StrCat(words, ". `holdfast whoami` shows your identity and rights.");
    case Reason::kNotOwner:
      return absl::StrCat(words, ". `holdfast inspect KEY` shows who holds it.");
    case Reason::kSessionNotFound:
      return absl::StrCat(words, ". `holdfast sessions` lists the sessions of the daemon at ",
                          address, ".");
    default:
      return absl::StrCat(words, later.empty() ? "" : ".", later);
  }
}

int ExitCodeOf(const absl::Status& status) {
  if (status.ok()) return kExitOk;
  switch (holdfast::ReasonOf(status)) {
    case Reason::kInvalidField:
    case Reason::kUnsupported:
    case Reason::kUpgradeRefused:
    case Reason::kLimitMismatch:
    case Reason::kModeMismatch:
      return kExitUsage;
    case Reason::kNotOwner:
    case Reason::kLeaseExpired:
    case Reason::kSessionNotFound:
    case Reason::kSessionExpired:
    case Reason::kSessionClosed:
      return kExitLost;
    case Reason::kUnauthenticated:
    case Reason::kPermissionDenied:
      return kExitDenied;
    default:
      return kExitUnavailable;
  }
}

json ToJson(const v1::Grant& grant) {
  json object = {{"namespace", grant.namespace_()},  {"key", grant.key()},
                 {"owner", grant.owner()},           {"hold_id", grant.hold_id()},
                 {"mode", ModeName(grant.mode())},   {"fencing_token", grant.fencing_token()},
                 {"hold_count", grant.hold_count()}, {"lease_ms", Millis(grant.lease())}};
  if (grant.has_max_hold_remaining()) {
    object["max_hold_remaining_ms"] = Millis(grant.max_hold_remaining());
  }
  return object;
}

std::string Describe(const Setting& setting) {
  return absl::StrCat(setting.name, ": ",
                      setting.value.empty() ? "the daemon's" : Plain(setting.value),
                      setting.source == "default" ? " (" : " (from ", Plain(setting.source), ")");
}

}  // namespace holdfast::cli
