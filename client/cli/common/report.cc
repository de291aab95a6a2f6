// SPDX-License-Identifier: Apache-2.0
#include "client/cli/common/report.h"

#include <iostream>
#include <nlohmann/json.hpp>

#include "absl/strings/str_cat.h"
#include "client/cli/common/advice.h"
#include "client/cli/common/client_text.h"
#include "client/cli/common/exit_codes.h"
#include "client/cli/common/flag_names.h"
#include "client/cli/common/mode.h"
#include "client/cli/common/quote.h"
#include "client/lib/convert.h"
#include "client/lib/transport_failure.h"
#include "client/lib/unary_calls.h"
#include "src/base/durations.h"
#include "src/base/status.h"

namespace holdfast::cli {
namespace {

using client::FromMessage;
using nlohmann::json;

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

// Bytes of a note that are no UTF-8 must not end the program.
std::string Line(const json& object) {
  return object.dump(-1, ' ', false, json::error_handler_t::replace) + "\n";
}

}  // namespace

void Report::Answer(const json& object, absl::string_view text) const {
  std::cout << (global_.json ? Line(object) : std::string(text)) << std::flush;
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
  if (errors_ != nullptr) return errors_->Write(std::move(line));
  std::cerr << line;
}

int Report::CannotRun(const std::string& program, int error) const {
  Note("cannot_run", absl::StrCat("cannot run ", program, ": ", strerror(error)));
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
  json object = {{"acquired", false},
                 {"key", key},
                 {"reason", RefusalReason(answer)},
                 {"queue_length", answer.queue_length()},
                 {"holders", json::array()}};
  std::string text = absl::StrCat(key, " is busy");
  if (answer.reason() == v1::NOT_ACQUIRED_REASON_WAIT_EXPIRED) {
    text = absl::StrCat("timed out waiting for ", key);
  }
  absl::StrAppend(&text, DescribeRefusal(answer));
  for (const v1::Holder& holder : answer.holders()) object["holders"].push_back(ToJson(holder));
  if (answer.reason() == v1::NOT_ACQUIRED_REASON_DEADLOCK) {
    object["cycle"] = CycleOf(answer);
    text = DescribeCycle(key, answer);
  } else if (answer.holders_hidden()) {
    object["holders_hidden"] = true;
  }
  if (global_.json) {
    std::cout << Line(object) << std::flush;
  } else {
    WriteError(absl::StrCat("holdfast: ", text, "\n"));
  }
}

std::string DescribeRefusal(const v1::AcquireResponse& answer) {
  std::string text;
  for (const v1::Holder& holder : answer.holders()) {
    absl::StrAppend(&text, text.empty() ? ": " : "; ", Describe(holder));
  }
  if (answer.holders_hidden()) {
    absl::StrAppend(&text, "; the policy does not let you see who holds it");
  } else if (answer.holders().empty()) {
    absl::StrAppend(&text,
                    ": it has no holder, but is kept locked by a minimum hold (--at-least), a "
                    "release delay, or a PostgreSQL transaction that called assert_held");
  }
  if (answer.queue_length() > 0) absl::StrAppend(&text, "; ", answer.queue_length(), " waiting");
  return text;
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
                          ". See its log for details.", later);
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

json ToJson(const v1::Holder& holder) {
  json object = {{"owner_fingerprint", holder.owner_fingerprint()},
                 {"hold_id", holder.hold_id()},
                 {"mode", ModeName(holder.mode())},
                 {"note", holder.note()},
                 {"hold_count", holder.hold_count()},
                 {"fencing_token", holder.fencing_token()},
                 {"has_session", holder.has_session()},
                 {"foreign", holder.foreign()}};
  if (!holder.traceparent().empty()) object["traceparent"] = holder.traceparent();
  if (!holder.client_name().empty()) object["client_name"] = holder.client_name();
  if (!holder.peer().empty()) object["peer"] = holder.peer();
  if (holder.has_client()) object["client"] = ToJson(holder.client());
  if (holder.has_held_for()) object["held_for_ms"] = Millis(holder.held_for());
  if (holder.has_expires_in()) object["expires_in_ms"] = Millis(holder.expires_in());
  return object;
}

json ToJson(const v1::WaiterInLine& waiter) {
  json object = {{"daemon", waiter.daemon()},
                 {"ordering", waiter.ordering() == v1::ORDERING_FIFO ? "FIFO" : "BARGING"}};
  if (waiter.owner_fingerprint().empty()) return object;
  if (waiter.has_client()) object["client"] = ToJson(waiter.client());
  object["owner_fingerprint"] = waiter.owner_fingerprint();
  object["note"] = waiter.note();
  if (!waiter.traceparent().empty()) object["traceparent"] = waiter.traceparent();
  object["mode"] = ModeName(waiter.mode());
  object["waiting_for_ms"] = Millis(waiter.waiting_for());
  object["gives_up_in_ms"] = Millis(waiter.gives_up_in());
  return object;
}

json ToJson(const v1::KeyState& state) {
  json object = {{"key", state.key()},
                 {"free", state.free()},
                 {"fencing_token", state.fencing_token()},
                 {"queue_length", state.queue_length()},
                 {"holder_count", state.holder_count()},
                 {"holders", json::array()}};
  if (!state.free()) object["mode"] = ModeName(state.mode());
  if (state.limit() > 0) object["limit"] = state.limit();
  for (const v1::Holder& holder : state.holders()) object["holders"].push_back(ToJson(holder));
  object["waiters"] = json::array();
  for (const v1::WaiterInLine& waiter : state.waiters())
    object["waiters"].push_back(ToJson(waiter));
  if (state.pinned()) object["pinned"] = true;
  if (state.has_kept_for()) object["kept_for_ms"] = Millis(state.kept_for());
  return object;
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

std::string Describe(const v1::WaiterInLine& waiter) {
  const std::string fifo = waiter.ordering() == v1::ORDERING_FIFO ? ", FIFO" : "";
  if (waiter.owner_fingerprint().empty()) {
    return absl::StrCat("waits at another daemon, ", waiter.daemon(), fifo);
  }
  std::string text = absl::StrCat(waiter.owner_fingerprint(), " waits");
  if (!waiter.note().empty()) absl::StrAppend(&text, " (", Plain(waiter.note()), ")");
  const std::string mode = ModeWord(waiter.mode());
  absl::StrAppend(&text, " for ", DurationText(FromMessage(waiter.waiting_for())),
                  ", times out in ", DurationText(FromMessage(waiter.gives_up_in())),
                  mode.empty() ? "" : absl::StrCat(", ", mode), fifo);
  if (waiter.has_client()) absl::StrAppend(&text, ", ", Describe(waiter.client()));
  return text;
}

std::string Describe(const v1::Holder& holder) {
  std::string text = absl::StrCat("held by ", holder.owner_fingerprint());
  if (!holder.note().empty()) absl::StrAppend(&text, " (", Plain(holder.note()), ")");
  if (holder.foreign()) absl::StrAppend(&text, " (a program without Holdfast)");
  if (holder.has_held_for()) {
    absl::StrAppend(&text, " for ", DurationText(FromMessage(holder.held_for())));
  }
  if (holder.has_expires_in()) {
    absl::StrAppend(&text, ", expires in ", DurationText(FromMessage(holder.expires_in())));
  } else {
    absl::StrAppend(&text, ", no expiry");
  }
  if (holder.has_session() && !holder.client().daemon_gone()) {
    absl::StrAppend(&text, " unless its session renews it");
  }
  if (holder.has_client()) {
    absl::StrAppend(&text, ", ", Describe(holder.client()));
  } else if (!holder.client_name().empty()) {  // from a daemon before 0.2.0
    absl::StrAppend(&text, ", client ", Plain(holder.client_name()), " at ", Plain(holder.peer()));
  }
  if (!holder.traceparent().empty())
    absl::StrAppend(&text, ", trace ", Plain(holder.traceparent()));
  return text;
}

}  // namespace holdfast::cli
