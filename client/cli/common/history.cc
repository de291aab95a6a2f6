// SPDX-License-Identifier: Apache-2.0
#include "client/cli/common/history.h"

#include <nlohmann/json.hpp>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "client/cli/common/advice.h"
#include "client/cli/common/client_text.h"
#include "client/cli/common/quote.h"
#include "client/lib/convert.h"
#include "src/base/durations.h"

namespace holdfast::cli {
namespace {

std::string EventName(const v1::HistoryEvent& event) {
  return absl::AsciiStrToLower(
      absl::StripPrefix(v1::HistoryEventKind_Name(event.kind()), "HISTORY_EVENT_KIND_"));
}

std::string EventLossName(const v1::HistoryEvent& event) {
  return absl::AsciiStrToLower(
      absl::StripPrefix(v1::LossReason_Name(event.loss_reason()), "LOSS_REASON_"));
}

std::string EventTime(const v1::HistoryEvent& event, absl::Time now) {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%E3SZ", now - client::FromMessage(event.age()),
                          absl::UTCTimeZone());
}

// "busy", "wait_expired", "grace_period".
std::string RefusalName(const v1::HistoryEvent& event) {
  if (event.not_acquired_reason() != v1::NOT_ACQUIRED_REASON_UNSPECIFIED) {
    return absl::AsciiStrToLower(absl::StripPrefix(
        v1::NotAcquiredReason_Name(event.not_acquired_reason()), "NOT_ACQUIRED_REASON_"));
  }
  return absl::AsciiStrToLower(
      absl::StripPrefix(v1::ErrorReason_Name(event.error_reason()), "ERROR_REASON_"));
}

std::string EventHeadline(const v1::HistoryEvent& event) {
  const std::string& owner = event.owner_fingerprint();
  switch (event.kind()) {
    case v1::HISTORY_EVENT_KIND_GRANTED:
      return absl::StrCat("granted to ", owner);
    case v1::HISTORY_EVENT_KIND_RELEASED:
      if (!event.has_result()) return absl::StrCat("released by ", owner);
      return absl::StrCat("released with exit code ", event.result().exit_code(), " by ", owner);
    case v1::HISTORY_EVENT_KIND_REFUSED:
      return absl::StrCat("refused (", RefusalName(event), ")", owner.empty() ? "" : " to ", owner);
    case v1::HISTORY_EVENT_KIND_LOST:
      return absl::StrCat("lost (", EventLossName(event), ") by ", owner);
    case v1::HISTORY_EVENT_KIND_ABANDONED:
      return absl::StrCat("its daemon stopped renewing the hold of ", owner);
    case v1::HISTORY_EVENT_KIND_NOT_FOUND:
      return absl::StrCat("already expired or removed when ", owner, " renewed or released it");
    case v1::HISTORY_EVENT_KIND_FORCE_RELEASE:
      return absl::StrCat("force-release by ", Plain(event.principal()));
    case v1::HISTORY_EVENT_KIND_STORE_DOWN:
      return "the store became unreachable";
    case v1::HISTORY_EVENT_KIND_STORE_UP:
      return "the store became reachable";
    case v1::HISTORY_EVENT_KIND_STORE_DATA_LOSS:
      return "the store restarted, failed over or was flushed";
    case v1::HISTORY_EVENT_KIND_GRACE_PERIOD:
      return "a grace period began";
    default:
      return absl::StrCat("event of kind ", static_cast<int>(event.kind()));
  }
}

}  // namespace

nlohmann::json ToJson(const v1::HistoryEvent& event, absl::Time now) {
  nlohmann::json object = {{"event", EventName(event)}, {"time", EventTime(event, now)}};
  const auto set_if_any = [&object](const char* name, const std::string& text) {
    if (!text.empty()) object[name] = text;
  };
  set_if_any("owner_fingerprint", event.owner_fingerprint());
  set_if_any("hold_id", event.hold_id());
  set_if_any("note", event.note());
  set_if_any("traceparent", event.traceparent());
  set_if_any("client_name", event.client_name());
  set_if_any("principal", event.principal());
  if (event.has_client()) object["client"] = ToJson(event.client());
  if (event.kind() == v1::HISTORY_EVENT_KIND_LOST) object["loss_reason"] = EventLossName(event);
  if (event.kind() == v1::HISTORY_EVENT_KIND_REFUSED) object["reason"] = RefusalName(event);
  if (event.has_result()) object["exit_code"] = event.result().exit_code();
  if (event.fencing_token() != 0) object["fencing_token"] = event.fencing_token();
  if (event.has_held_for()) {
    object["held_for_ms"] = absl::ToInt64Milliseconds(client::FromMessage(event.held_for()));
  }
  return object;
}

std::string Describe(const v1::HistoryEvent& event, absl::Time now) {
  std::string text = absl::StrCat(EventTime(event, now), " ", EventHeadline(event));
  if (!event.note().empty()) absl::StrAppend(&text, " (", Plain(event.note()), ")");
  if (event.has_held_for()) {
    absl::StrAppend(&text, " after ", DurationText(client::FromMessage(event.held_for())));
  }
  if (event.fencing_token() != 0) absl::StrAppend(&text, ", token ", event.fencing_token());
  if (event.has_client()) {
    absl::StrAppend(&text, ", ", Describe(event.client()));
  } else if (!event.client_name().empty()) {
    absl::StrAppend(&text, ", client ", Plain(event.client_name()));
  }
  if (!event.traceparent().empty()) absl::StrAppend(&text, ", trace ", Plain(event.traceparent()));
  // The name suggests a cause, but the holder's daemon only found the record missing.
  if (event.kind() == v1::HISTORY_EVENT_KIND_LOST &&
      event.loss_reason() == v1::LOSS_REASON_STORE_LOST_IT) {
    absl::StrAppend(&text, "; ", LossWords(event.loss_reason()));
  }
  return text;
}

}  // namespace holdfast::cli
