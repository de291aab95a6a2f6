// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "client/cli/commands/commands.h"
#include "client/cli/common/connection.h"
#include "client/cli/common/exit_codes.h"
#include "client/cli/common/mode.h"
#include "client/cli/common/quote.h"
#include "client/cli/common/report.h"
#include "client/lib/backoff.h"
#include "client/lib/convert.h"
#include "client/lib/stop.h"

namespace holdfast::cli {
namespace {

using nlohmann::json;

std::string Lower(std::string name, absl::string_view prefix) {
  return absl::AsciiStrToLower(absl::StripPrefix(name, prefix));
}

std::string KindName(v1::WatchEventKind kind) {
  return Lower(v1::WatchEventKind_Name(kind), "WATCH_EVENT_KIND_");
}

json EventJson(const v1::WatchEvent& event) {
  json object = {{"event", KindName(event.kind())}};
  if (event.kind() == v1::WATCH_EVENT_KIND_GAP) return object;
  object["key"] = event.key();
  object["owner_fingerprint"] = event.owner_fingerprint();
  object["mode"] = absl::AsciiStrToLower(ModeName(event.mode()));
  object["note"] = event.note();
  if (!event.traceparent().empty()) object["traceparent"] = event.traceparent();
  if (event.kind() == v1::WATCH_EVENT_KIND_WAITING) {
    object["queue_length"] = event.queue_length();
    return object;
  }
  object["hold_id"] = event.hold_id();
  object["fencing_token"] = event.fencing_token();
  if (event.kind() == v1::WATCH_EVENT_KIND_LOST) {
    object["loss_reason"] = Lower(v1::LossReason_Name(event.loss_reason()), "LOSS_REASON_");
  }
  return object;
}

std::string TextOf(const v1::WatchEvent& event) {
  if (event.kind() == v1::WATCH_EVENT_KIND_GAP) {
    return "gap       events may have been missed; run `holdfast ls` for the current state\n";
  }
  const char* connection = event.kind() == v1::WATCH_EVENT_KIND_GRANTED ? " to " : " by ";
  if (event.kind() == v1::WATCH_EVENT_KIND_WAITING) connection = ": ";
  std::string kind = KindName(event.kind());
  kind.resize(10, ' ');
  std::string text = absl::StrCat(kind, event.key(), connection, event.owner_fingerprint());
  if (!event.note().empty()) absl::StrAppend(&text, " (", Plain(event.note()), ")");
  if (const std::string mode = ModeWord(event.mode()); !mode.empty()) {
    absl::StrAppend(&text, ", ", IsLimited(event.mode()) ? "a " : "", mode);
  }
  if (event.kind() == v1::WATCH_EVENT_KIND_WAITING) {
    absl::StrAppend(&text, ", ", event.queue_length(), " waiting");
  } else if (!IsLimited(event.mode())) {
    absl::StrAppend(&text, ", token ", event.fencing_token());
  }
  if (event.kind() == v1::WATCH_EVENT_KIND_LOST) {
    absl::StrAppend(&text, ": ", Lower(v1::LossReason_Name(event.loss_reason()), "LOSS_REASON_"));
  }
  return absl::StrCat(text, "\n");
}

}  // namespace

int Execute(const GlobalOptions& global, const WatchOptions& options) {
  const Report report(global);
  const auto daemons = DaemonsOf(global);
  if (!daemons.ok()) return report.Failure(daemons.status());
  v1::WatchRequest request;
  request.set_namespace_(global.ns);
  request.set_prefix(options.prefix);
  const auto print = [&](const v1::WatchEvent& event) {
    report.Answer(EventJson(event), TextOf(event));
  };
  v1::WatchEvent gap;
  gap.set_kind(v1::WATCH_EVENT_KIND_GAP);
  bool began = false;  // the current call
  bool ever_began = false;
  const auto follow = [&](v1::LockService::Stub& stub, grpc::ClientContext& context) {
    const auto reader = stub.Watch(&context, request);
    for (v1::WatchResponse response; reader->Read(&response); began = ever_began = true) {
      if (!ever_began) report.Note("watching", "watching; press Ctrl-C to stop");
      if (ever_began && !began) print(gap);
      for (const v1::WatchEvent& event : response.events()) print(event);
    }
    const grpc::Status status = reader->Finish();
    return status.ok() ? grpc::Status(grpc::UNAVAILABLE, "the daemon ended the watch") : status;
  };
  absl::Status end;
  const auto attempt = [&] {
    began = false;
    end = (*daemons)->calls.Stream(follow, absl::InfiniteDuration()).status;
    return began ? absl::OkStatus() : end;
  };
  // The daemon ends a watch whose token was rotated. A new call presents the current token.
  const bool has_token = !global.auth.token.empty() || !global.auth.token_file.empty();
  for (const client::Dialer& dialer = (*daemons)->dialer;;
       client::Pause(client::Backoff::kFirst, {})) {
    if (const absl::Status refused = dialer.Retry(attempt); !refused.ok())
      return report.Failure(refused);
    const bool goes_on = client::IsOutage(end) && (has_token || dialer.PassLength() > 1);
    if (!goes_on) return report.Failure(end);
  }
}

}  // namespace holdfast::cli
