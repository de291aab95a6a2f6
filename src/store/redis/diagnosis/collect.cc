// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/diagnosis/collect.h"

#include <algorithm>
#include <set>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "src/store/redis/net/unreachable.h"
#include "src/store/redis/protocol/key_layout.h"

namespace holdfast::redis {
namespace {

// Returns the first word of each command in ARGV that the user may not run. `$key` and `$channel`
// stand for the first two arguments. Unlike trying them, it changes nothing and logs no denial.
constexpr char kDeniedCommandsScript[] = R"(
if not redis.acl_check_cmd then return redis.error_reply('the check needs Redis 7') end
local denied, names = {}, {['$key'] = ARGV[1], ['$channel'] = ARGV[2]}
for i = 3, #ARGV do
  local words = {}
  for word in string.gmatch(ARGV[i], '%S+') do words[#words + 1] = names[word] or word end
  local known, allowed = pcall(redis.acl_check_cmd, unpack(words))
  if not (known and allowed) then denied[#denied + 1] = words[1] end
end
return denied)";

int64_t NumberIn(absl::string_view text) {
  int64_t number = 0;
  return absl::SimpleAtoi(text, &number) ? number : 0;
}

void AddPairs(const ProbeReply& reply, Fields* fields) {
  for (size_t i = 0; i + 1 < reply.elements.size(); i += 2) {
    fields->values[reply.elements[i].text] = reply.elements[i + 1].text;
  }
}

absl::StatusOr<Fields> AskForConfig(ProbeConnection& connection) {
  Fields config;
  for (const char* pattern :
       {"save", "min-replicas-*", "cluster-require-full-coverage", "cluster-node-timeout"}) {
    const auto reply = connection.Call({"CONFIG", "GET", pattern});
    if (!reply.ok()) return reply.status();
    AddPairs(*reply, &config);
  }
  return config;
}

// Keeps the fastest of a few round trips, which has the least queueing in it.
void MeasureClock(ProbeConnection& connection, const ProbeTimer& timer, ServerFacts* facts) {
  facts->round_trip = absl::InfiniteDuration();
  for (int attempt = 0; attempt < 3; ++attempt) {
    const BootTime sent = timer.Now();
    const auto reply = connection.Call({"TIME"});
    const absl::Duration round_trip = timer.Now() - sent;
    if (round_trip >= facts->round_trip) continue;
    facts->round_trip = round_trip;
    if (!reply.ok() || reply->elements.size() != 2) {
      facts->clock_offset = reply.ok() ? absl::UnknownError("TIME is malformed") : reply.status();
      continue;
    }
    const absl::Duration server = absl::Seconds(NumberIn(reply->elements[0].text)) +
                                  absl::Microseconds(NumberIn(reply->elements[1].text));
    facts->clock_offset = server + round_trip / 2 - absl::Milliseconds(timer.UnixMillis());
  }
}

absl::StatusOr<std::vector<std::string>> AskForDenied(ProbeConnection& connection,
                                                      const KeyLayout& layout,
                                                      const DiagnosisSettings& settings) {
  const KeyName name{std::string(kDefaultNamespace), "holdfast-doctor"};
  const bool cluster = settings.topology == Topology::kCluster;
  std::vector<std::string> call = {"EVAL", kDeniedCommandsScript, "0", layout.LockKey(name),
                                   layout.Channel(name)};
  call.insert(call.end(), {"EVALSHA 0 0",
                           "SCRIPT LOAD 0",
                           "SCAN 0",
                           "TIME",
                           "DEL $key",
                           "EXISTS $key",
                           "TYPE $key",
                           "PEXPIRE $key 1",
                           "PEXPIREAT $key 1",
                           "PTTL $key",
                           "HSET $key f v",
                           "HGET $key f",
                           "HMGET $key f",
                           "HGETALL $key",
                           "HDEL $key f",
                           "HLEN $key",
                           "HKEYS $key",
                           "ZADD $key 1 m",
                           "ZREM $key m",
                           "ZRANGE $key 0 1",
                           "ZSCORE $key m",
                           cluster ? "SPUBLISH $channel m" : "PUBLISH $channel m",
                           cluster ? "SSUBSCRIBE $channel" : "SUBSCRIBE $channel"});
  if (cluster) call.insert(call.end(), {"GET $key", "SET $key v", "CLUSTER NODES"});
  if (settings.acked_replicas > 0) call.emplace_back("WAIT 1 1");
  const auto reply = connection.Call(call);
  if (absl::IsPermissionDenied(reply.status())) return std::vector<std::string>{"EVAL"};
  if (!reply.ok()) return reply.status();
  std::vector<std::string> denied;
  for (const ProbeReply& command : reply->elements) denied.push_back(command.text);
  return denied;
}

// A registry entry is "LIFE:MAX_LEASE_MS" with the value "UNTIL_MS OPENING" (key_layout.h).
absl::StatusOr<std::vector<absl::Duration>> AskForMaxLeases(ProbeConnection& connection,
                                                            const KeyLayout& layout,
                                                            int64_t server_now_ms) {
  const auto reply = connection.Call({"HGETALL", layout.DaemonsKey()});
  if (!reply.ok()) return reply.status();
  Fields entries;
  AddPairs(*reply, &entries);
  std::vector<absl::Duration> leases;
  for (const auto& [instance, value] : entries.values) {
    const int64_t lease_ms = NumberIn(instance.substr(instance.rfind(':') + 1));
    const bool may_hold = NumberIn(value.substr(0, value.find(' '))) > server_now_ms;
    if (absl::StrContains(instance, ':') && may_hold)
      leases.push_back(absl::Milliseconds(lease_ms));
  }
  return leases;
}

// A cluster node records only the greatest.
absl::StatusOr<std::vector<absl::Duration>> AskNodeForMaxLease(ProbeConnection& connection,
                                                               const std::string& node_key) {
  const auto reply = connection.Call({"HGET", node_key, std::string(state_field::kMaxLease)});
  if (!reply.ok()) return reply.status();
  if (reply->text.empty()) return std::vector<absl::Duration>();
  return std::vector{absl::Milliseconds(NumberIn(reply->text))};
}

// Every daemon that has granted a lock subscribes to a channel that begins with its prefix.
std::vector<std::string> AskForOtherPrefixes(ProbeConnection& connection, const RedisUrl& server,
                                             const std::string& own_prefix) {
  const std::string mark = ChannelMark(beside::kForced, server.db, server.node);
  std::set<std::string> prefixes;
  for (const char* list : {"CHANNELS", "SHARDCHANNELS"}) {
    const auto reply = connection.Call({"PUBSUB", list, "*" + mark});
    for (const ProbeReply& channel : reply.value_or(ProbeReply()).elements) {
      const absl::string_view prefix = absl::StripSuffix(channel.text, mark);
      // "PREFIX#1#forced" belongs to another database.
      const size_t number = prefix.find_last_not_of("0123456789");
      const bool other_database =
          number + 1 < prefix.size() && number < prefix.size() && prefix[number] == '#';
      if (prefix != own_prefix && !other_database) prefixes.emplace(prefix);
    }
    if (server.node.empty()) break;
  }
  return {prefixes.begin(), prefixes.end()};
}

// Extrapolates from one SCAN, whose keys are in no particular order.
int64_t EstimateForeignKeys(ProbeConnection& connection, const Fields& info, int database,
                            const std::string& prefix) {
  const std::string line = info.Text(absl::StrCat("db", database));  // "keys=7,expires=2"
  const int64_t keys = NumberIn(absl::StripPrefix(line.substr(0, line.find(',')), "keys="));
  if (keys < kManyKeys) return 0;
  const auto reply = connection.Call({"SCAN", "0", "COUNT", "500"});
  if (!reply.ok() || reply->elements.size() != 2 || reply->elements[1].elements.empty()) return 0;
  const std::vector<ProbeReply>& sample = reply->elements[1].elements;
  const auto is_foreign = [&](const ProbeReply& key) {
    return !absl::StartsWith(key.text, prefix);
  };
  return keys * std::ranges::count_if(sample, is_foreign) / std::ssize(sample);
}

}  // namespace

std::string AddressText(const RedisUrl& url) {
  if (url.transport == RedisUrl::Transport::kUnix) return url.path;
  return absl::StrContains(url.host, ':') ? absl::StrCat("[", url.host, "]:", url.port)
                                          : absl::StrCat(url.host, ":", url.port);
}

absl::StatusOr<Fields> AskForFields(ProbeConnection& connection,
                                    const std::vector<std::string>& command) {
  const auto reply = connection.Call(command);
  if (!reply.ok()) return reply.status();
  Fields fields;
  for (const absl::string_view line : absl::StrSplit(reply->text, '\n')) {
    fields.values.insert(std::pair<std::string, std::string>(
        absl::StrSplit(absl::StripAsciiWhitespace(line), absl::MaxSplits(':', 1))));
  }
  return fields;
}

ServerFacts CollectServer(const RedisUrl& server, int first_slot, const DiagnosisSettings& settings,
                          const ProbeTimer& timer) {
  ServerFacts facts;
  facts.address = AddressText(server);
  auto connection = ProbeConnection::Open(server, &timer);
  facts.connection = connection.status();
  if (!connection.ok()) return facts;
  facts.info = AskForFields(*connection, {"INFO"});
  if (absl::IsUnavailable(facts.info.status())) facts.connection = facts.info.status();
  if (absl::IsFailedPrecondition(facts.info.status())) {
    facts.connection = absl::UnavailableError(WhyUnfit("INFO", facts.info.status().message()));
  }
  if (!facts.connection.ok()) return facts;
  if (settings.info_only) {
    if (settings.topology != Topology::kCluster) return facts;
    const auto denied =
        connection->Call({"EVAL", kDeniedCommandsScript, "0", "", "", "CONFIG GET x"});
    if (denied.ok() && denied->elements.empty()) facts.config = AskForConfig(*connection);
    return facts;
  }

  const KeyLayout layout(settings.prefix, server.db, server.node);
  MeasureClock(*connection, timer, &facts);
  if (facts.info.ok() && HidesFailovers(*facts.info))
    facts.wait = connection->Call({"WAIT", "0", "1"}).status();
  facts.config = AskForConfig(*connection);
  facts.denied = AskForDenied(*connection, layout, settings);
  const int64_t server_now_ms =
      timer.UnixMillis() + absl::ToInt64Milliseconds(facts.clock_offset.value_or(absl::Duration()));
  facts.max_leases = server.node.empty()
                         ? AskForMaxLeases(*connection, layout, server_now_ms)
                         : AskNodeForMaxLease(*connection, layout.OfSlot(first_slot).NodeKey());
  facts.foreign_keys =
      EstimateForeignKeys(*connection, facts.info.value_or(Fields()), server.db, settings.prefix);
  facts.other_prefixes = AskForOtherPrefixes(*connection, server, settings.prefix);
  return facts;
}

SentinelFacts CollectSentinel(const RedisUrl& sentinel, const ProbeTimer& timer,
                              RedisAddress* primary) {
  SentinelFacts facts;
  facts.address = AddressText(sentinel);
  auto connection = ProbeConnection::Open(sentinel, &timer);
  facts.connection = connection.status();
  if (!connection.ok()) return facts;
  const std::string& name = sentinel.primary_name;
  const auto found = connection->Call({"SENTINEL", "GET-MASTER-ADDR-BY-NAME", name});
  facts.connection = found.status();
  if (!found.ok()) return facts;
  if (found->elements.size() != 2) {
    facts.connection = absl::NotFoundError(absl::StrCat("it monitors no primary '", name, "'"));
    return facts;
  }
  *primary = {found->elements[0].text, static_cast<int>(NumberIn(found->elements[1].text))};
  facts.primary = AddressText(sentinel.At(*primary));
  facts.quorum = connection->Call({"SENTINEL", "CKQUORUM", name}).status();
  const auto ask = [&](const std::vector<std::string>& command) {
    const auto reply = connection->Call(command);
    if (absl::IsPermissionDenied(reply.status()) || absl::IsFailedPrecondition(reply.status())) {
      facts.denial = absl::StrCat("SENTINEL ", command[1], ": ", reply.status().message());
    }
    return reply.value_or(ProbeReply());
  };
  Fields state;
  AddPairs(ask({"SENTINEL", "MASTER", name}), &state);
  if (!state.values.empty()) facts.sentinels = state.Number("num-other-sentinels") + 1;
  facts.down_after = absl::Milliseconds(state.Number("down-after-milliseconds"));
  if (!sentinel.confirm_primary) return facts;
  ask({"SENTINEL", "MYID"});
  for (const char* list : {"SENTINELS", "REPLICAS"}) {
    const ProbeReply members = ask({"SENTINEL", list, name});
    for (const ProbeReply& member : members.elements) {
      Fields fields;
      AddPairs(member, &fields);
      if (absl::StrContains(fields.Text("flags"), "s_down")) {
        facts.down.push_back(absl::StrCat(fields.Text("ip"), ":", fields.Text("port")));
      }
    }
  }
  return facts;
}

}  // namespace holdfast::redis
