// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/net/server_info.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"

namespace holdfast::redis {

namespace {

constexpr char kHiddenRunId[] = "hidden";

// "ip=10.0.0.2,port=6379,state=online,offset=42,lag=0"
ServerInfo::Replica ParseReplica(absl::string_view text) {
  ServerInfo::Replica replica;
  absl::string_view port;
  for (absl::string_view part : absl::StrSplit(text, ',')) {
    if (absl::ConsumePrefix(&part, "ip=")) {
      replica.address = std::string(part);
    } else if (absl::ConsumePrefix(&part, "port=")) {
      port = part;
    } else if (absl::ConsumePrefix(&part, "offset=")) {
      if (!absl::SimpleAtoi(part, &replica.offset)) replica.offset = 0;
    } else if (absl::ConsumePrefix(&part, "lag=")) {
      if (!absl::SimpleAtoi(part, &replica.lag)) replica.lag = 0;
    }
  }
  absl::StrAppend(&replica.address, ":", port);
  return replica;
}

// "slave0", and not "slave_read_only".
bool NamesReplica(absl::string_view field) {
  return absl::ConsumePrefix(&field, "slave") && !field.empty() && absl::ascii_isdigit(field[0]);
}

}  // namespace

absl::Duration ServerInfo::LeastAge() const {
  const absl::Duration whole = uptime.value_or(absl::ZeroDuration()) - absl::Seconds(1);
  return std::max(whole + absl::Microseconds(time_micros) % absl::Seconds(1), absl::ZeroDuration());
}

std::string ServerInfo::Incarnation() const {
  return absl::StrCat(run_id.empty() ? kHiddenRunId : run_id, ":", repl_id);
}

std::string ServerInfo::NodeIncarnation() const {
  if (run_id.empty()) return kHiddenRunId;
  if (!was_promoted()) return run_id;
  return absl::StrCat(run_id, ":", former_repl_id, ":", former_offset);
}

std::string ParseOwnAddress(absl::string_view client_info) {
  for (absl::string_view field : absl::StrSplit(client_info, ' ')) {
    if (absl::ConsumePrefix(&field, "laddr="))
      return absl::StrReplaceAll(field, {{"[", ""}, {"]", ""}});
  }
  return "";
}

void ParseInfo(absl::string_view text, ServerInfo* info) {
  for (absl::string_view line : absl::StrSplit(text, '\n')) {
    const std::pair<absl::string_view, absl::string_view> field =
        absl::StrSplit(absl::StripAsciiWhitespace(line), absl::MaxSplits(':', 1));
    if (field.first == "run_id") {
      info->run_id = std::string(field.second);
    } else if (field.first == "master_replid") {
      info->repl_id = std::string(field.second);
    } else if (field.first == "redis_mode" || field.first == "server_mode") {
      info->in_cluster = field.second == "cluster";
    } else if (field.first == "master_replid2") {
      info->former_repl_id = std::string(field.second);
    } else if (field.first == "second_repl_offset") {
      info->former_offset = std::string(field.second);
    } else if (field.first == "role") {
      info->role = std::string(field.second);
    } else if (NamesReplica(field.first)) {
      info->replicas.push_back(ParseReplica(field.second));
    } else if (field.first == "connected_slaves") {
      if (!absl::SimpleAtoi(field.second, &info->connected_replicas)) info->connected_replicas = 0;
    } else if (field.first == "uptime_in_seconds") {
      uint32_t seconds = 0;
      if (absl::SimpleAtoi(field.second, &seconds)) info->uptime = absl::Seconds(seconds);
    } else if (field.first == "server_time_usec") {
      if (!absl::SimpleAtoi(field.second, &info->time_micros)) info->time_micros = 0;
    } else if (field.first == "master_repl_offset") {
      if (!absl::SimpleAtoi(field.second, &info->offset)) info->offset = 0;
    } else if (field.first == "arch_bits") {
      if (!absl::SimpleAtoi(field.second, &info->word_bits)) info->word_bits = 32;
    } else if (field.first == "redis_version") {
      const absl::string_view major = field.second.substr(0, field.second.find('.'));
      if (!absl::SimpleAtoi(major, &info->major_version)) info->major_version = 0;
    }
  }
}

}  // namespace holdfast::redis
