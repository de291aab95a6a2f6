// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/slot_map.h"

#include <hiredis/hiredis.h>

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "src/store/redis/protocol/hash_slot.h"

namespace holdfast::redis {
namespace {

std::string Text(const redisReply& reply) {
  return reply.str == nullptr ? "" : std::string(reply.str, reply.len);
}

// [address, port, id, ...]
bool ParseNode(const redisReply& reply, const RedisAddress& asked, NodePlace* node) {
  if (reply.type != REDIS_REPLY_ARRAY || reply.elements < 3) return false;
  if (reply.element[1]->type != REDIS_REPLY_INTEGER) return false;
  node->address = {Text(*reply.element[0]), static_cast<int>(reply.element[1]->integer)};
  if (node->address.host.empty() || node->address.host == "?") node->address.host = asked.host;
  for (size_t i = 0; reply.elements > 3 && i + 1 < reply.element[3]->elements; i += 2) {
    redisReply** const metadata = reply.element[3]->element;
    if (Text(*metadata[i]) == "hostname") node->address.hostname = Text(*metadata[i + 1]);
  }
  node->id = Text(*reply.element[2]);
  return !node->id.empty() && node->address.port > 0;
}

// "3999 127.0.0.1:6381", as after MOVED and ASK. An IPv6 address stands there without brackets.
RedisAddress AddressOf(absl::string_view words) {
  const std::vector<absl::string_view> parts = absl::StrSplit(words, ' ');
  RedisAddress address;
  const size_t colon = parts.size() < 2 ? absl::string_view::npos : parts[1].rfind(':');
  if (colon == absl::string_view::npos) return {};
  if (!absl::SimpleAtoi(parts[1].substr(colon + 1), &address.port)) return {};
  address.host = std::string(parts[1].substr(0, colon));
  return address;
}

// A line of CLUSTER NODES begins "ID IP:PORT@BUS[,HOSTNAME]".
NodePlace PlaceOf(absl::string_view id, const std::vector<absl::string_view>& lines) {
  for (absl::string_view line : lines) {
    const std::vector<absl::string_view> words = absl::StrSplit(line, absl::MaxSplits(' ', 2));
    if (words.size() < 2 || words[0] != id) continue;
    NodePlace place{std::string(id), AddressOf(line.substr(0, line.find('@')))};
    const std::vector<absl::string_view> names = absl::StrSplit(words[1], ',');
    if (names.size() > 1) place.address.hostname = std::string(names[1]);
    if (place.address.port > 0) return place;
  }
  return {};
}

}  // namespace

std::vector<Migration> ParseMigrations(absl::string_view nodes) {
  constexpr size_t kArrowBytes = 3;
  const std::vector<absl::string_view> lines = absl::StrSplit(nodes, '\n');
  std::vector<Migration> migrations;
  // Only the node's own line has them: "[SLOT->-TARGET]" and "[SLOT-<-SOURCE]".
  for (absl::string_view word : absl::StrSplit(nodes, absl::ByAnyChar(" \r\n"))) {
    if (!absl::ConsumePrefix(&word, "[") || !absl::ConsumeSuffix(&word, "]")) continue;
    const size_t arrow = std::min(word.find("->-"), word.find("-<-"));
    Migration migration;
    if (arrow == absl::string_view::npos ||
        !absl::SimpleAtoi(word.substr(0, arrow), &migration.slot) || migration.slot < 0 ||
        migration.slot >= kHashSlots) {
      continue;
    }
    migration.leaves = word[arrow + 1] == '>';
    if (migration.leaves) migration.target = PlaceOf(word.substr(arrow + kArrowBytes), lines);
    migrations.push_back(std::move(migration));
  }
  return migrations;
}

Contacts ParseContacts(absl::string_view nodes) {
  enum Column : size_t { kId, kAddress, kFlags, kPrimary, kPingSent, kFirstSlots = 8 };
  absl::string_view own_id;
  std::vector<absl::string_view> followed;
  std::vector<int64_t> pings;
  size_t voters = 0;
  for (const absl::string_view line : absl::StrSplit(nodes, '\n')) {
    const std::vector<absl::string_view> words =
        absl::StrSplit(line, absl::MaxSplits(' ', kFirstSlots));
    if (words.size() < kFirstSlots) continue;
    followed.push_back(words[kPrimary]);
    const bool is_own = absl::StrContains(words[kFlags], "myself");
    if (is_own) own_id = words[kId];
    if (words.size() == kFirstSlots) continue;  // only primaries with slots vote
    ++voters;
    int64_t sent = 0;
    if (!is_own && absl::SimpleAtoi(words[kPingSent], &sent) && sent > 0) pings.push_back(sent);
  }
  std::ranges::sort(pings);
  return {static_cast<size_t>(std::ranges::count(followed, own_id)),
          pings.size() > voters / 2 ? std::optional(pings[voters / 2]) : std::nullopt};
}

bool ParseSlotMap(const redisReply& reply, const RedisAddress& asked, SlotMap* map) {
  if (reply.type != REDIS_REPLY_ARRAY) return false;
  for (size_t i = 0; i < reply.elements; ++i) {
    const redisReply& row = *reply.element[i];
    if (row.type != REDIS_REPLY_ARRAY || row.elements < 3 ||
        row.element[0]->type != REDIS_REPLY_INTEGER ||
        row.element[1]->type != REDIS_REPLY_INTEGER) {
      return false;
    }
    SlotMap::Range range;
    range.first = static_cast<int>(row.element[0]->integer);
    range.last = static_cast<int>(row.element[1]->integer);
    if (range.first < 0 || range.last < range.first || range.last >= kHashSlots) return false;
    if (!ParseNode(*row.element[2], asked, &range.primary)) return false;
    for (size_t n = 3; n < row.elements; ++n) {
      NodePlace replica;
      if (ParseNode(*row.element[n], asked, &replica)) map->replicas.push_back(replica.address);
    }
    map->ranges.push_back(std::move(range));
  }
  return true;
}

SlotTrouble ReadSlotTrouble(absl::string_view error) {
  using Kind = SlotTrouble::Kind;
  if (absl::StartsWith(error, "MOVED ")) return {Kind::kElsewhere, AddressOf(error.substr(6))};
  if (absl::StartsWith(error, "ASK ")) return {Kind::kMoving, AddressOf(error.substr(4))};
  // The second is the error inside a script. Ours get it before they write (lib/state.lua).
  if (absl::StartsWith(error, "TRYAGAIN ") || absl::StrContains(error, "access a non local key")) {
    return {Kind::kMoving, {}};
  }
  if (absl::StartsWith(error, "CLUSTERDOWN ") || absl::StrContains(error, "the cluster is down")) {
    return {Kind::kDown, {}};
  }
  return {};
}

}  // namespace holdfast::redis
