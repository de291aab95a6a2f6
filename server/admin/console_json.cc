// SPDX-License-Identifier: Apache-2.0
#include "server/admin/console_json.h"

#include <google/protobuf/util/json_util.h>

#include <algorithm>
#include <optional>
#include <string>

#include "absl/strings/ascii.h"
#include "server/codec/blockers.h"
#include "server/codec/convert.h"
#include "src/engine/api/stored_note.h"

namespace holdfast::server {
namespace {

using nlohmann::json;

json SecondsOrNull(absl::Duration duration) {
  return duration == absl::InfiniteDuration() ? json() : json(absl::ToDoubleSeconds(duration));
}

json ValueOrNull(std::optional<double> value) { return value.has_value() ? json(*value) : json(); }

json HolderJson(const HolderState& holder) {
  const engine::NoteParts parts = engine::SplitNote(holder.note);
  json object;
  object["owner"] = OwnerFingerprint(holder.owner);
  object["note"] = std::string(parts.note);
  object["traceparent"] = std::string(parts.traceparent);
  object["foreign"] = holder.foreign;
  return object;
}

}  // namespace

bool FromJson(const std::string& text, google::protobuf::Message& message) {
  return google::protobuf::util::JsonStringToMessage(text, &message).ok();
}

json ToJson(const google::protobuf::Message& message) {
  std::string text;
  if (!google::protobuf::util::MessageToJsonString(message, &text).ok()) return json::object();
  return json::parse(text, nullptr, /*allow_exceptions=*/false);
}

json ToJson(const engine::InspectAnswer& lock) {
  const KeyReport& report = lock.report;
  json holders = json::array();
  absl::Duration held_for = absl::ZeroDuration();
  absl::Duration expires_in = absl::ZeroDuration();
  for (const HolderState& holder : report.holders) {
    holders.push_back(HolderJson(holder));
    held_for = std::max(held_for, holder.held_for);
    expires_in = std::max(expires_in, holder.expires_in);
  }
  for (size_t i = 0; i < lock.clients.size(); ++i) {
    if (lock.clients[i] == nullptr) continue;
    v1::ClientInfo client;
    ToMessage(*lock.clients[i], client);
    holders[i]["client"] = ToJson(client);
  }
  json row;
  row["blockers"] = json::array();
  for (const v1::Blocker& blocker : BlockersOf(lock)) row["blockers"].push_back(ToJson(blocker));
  row["key"] = std::string(report.name.key);
  row["mode"] = report.free() ? "" : absl::AsciiStrToLower(RulesOf(report.mode).name);
  row["heldFor"] = report.holders.empty() ? json() : SecondsOrNull(held_for);
  row["expiresIn"] = report.holders.empty() ? json() : SecondsOrNull(expires_in);
  row["waiters"] = lock.queue_length;
  row["holderCount"] = report.holds;
  row["holders"] = std::move(holders);
  return row;
}

json ToJson(const Sample& sample, BootTime now) {
  return {{"age", absl::ToDoubleSeconds(now - sample.at)},
          {"holds", sample.holds},
          {"waiters", sample.waiters},
          {"acquired", sample.acquired},
          {"notAcquired", sample.not_acquired},
          {"lost", sample.lost},
          {"waitSeconds", ValueOrNull(sample.wait_seconds)},
          {"storeSeconds", ValueOrNull(sample.store_seconds)}};
}

json ToJson(const engine::HistoryEvent& incident, BootTime now) {
  v1::HistoryEvent event;
  ToMessage(incident, now, event);
  return {{"event", ToJson(event)},
          {"namespace", std::string(incident.name.ns)},
          {"key", std::string(incident.name.key)}};
}

}  // namespace holdfast::server
