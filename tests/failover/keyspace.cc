// SPDX-License-Identifier: Apache-2.0
#include "tests/failover/keyspace.h"

#include <algorithm>
#include <set>
#include <utility>

#include "src/store/redis/protocol/hash_slot.h"

namespace holdfast::failover {
namespace {

// A bound of ZCOUNT: a number, "-inf" or "+inf". With "(" in front it is exclusive.
bool IsWithin(double score, const std::string& least, const std::string& most) {
  const bool above =
      least[0] == '(' ? score > std::stod(least.substr(1)) : score >= std::stod(least);
  return above && (most[0] == '(' ? score < std::stod(most.substr(1)) : score <= std::stod(most));
}

}  // namespace

bool Keyspace::Writes(const std::string& command) {
  static const std::set<std::string> kCommands = {"DEL",       "UNLINK", "SET",    "HSET",
                                                  "HDEL",      "ZADD",   "ZREM",   "PEXPIRE",
                                                  "PEXPIREAT", "HSETNX", "PERSIST"};
  return kCommands.contains(command);
}

bool Keyspace::Knows(const std::string& command) {
  static const std::set<std::string> kReads = {
      "EXISTS",  "TYPE",  "PTTL",   "GET",    "HGET",          "HMGET",
      "HGETALL", "HKEYS", "HSCAN",  "HLEN",   "HEXISTS",       "ZCARD",
      "ZSCORE",  "ZRANK", "ZCOUNT", "ZRANGE", "ZRANGEBYSCORE", "ZREVRANGEBYSCORE"};
  return kReads.contains(command) || Writes(command);
}

const Keyspace::Entry* Keyspace::Find(const std::string& key, int64_t now_ms) const {
  const auto it = entries_.find(key);
  const bool found = it != entries_.end() && it->second->expires_ms.value_or(now_ms) >= now_ms;
  return found ? it->second.get() : nullptr;
}

std::vector<std::string> Keyspace::KeysOf(int slot) const {
  std::vector<std::string> keys;
  for (const auto& [key, entry] : entries_) {
    if (redis::SlotOf(key) == slot) keys.push_back(key);
  }
  return keys;
}

void Keyspace::RemoveIf(const std::function<bool(const std::string& key, bool expires)>& which) {
  std::erase_if(entries_, [&](const auto& entry) {
    return which(entry.first, entry.second->expires_ms.has_value());
  });
}

void Keyspace::MoveTo(const std::string& key, Keyspace* target) {
  target->entries_[key] = entries_.extract(key).mapped();
}

Value Keyspace::Run(const Args& args, int64_t now_ms) {
  static const Entry kMissing{"none", {}, {}};
  const std::string& command = args[0];
  if (command == "EXISTS" || command == "DEL" || command == "UNLINK") {
    int found = 0;
    for (size_t i = 1; i < args.size(); ++i) {
      found += Has(args[i], now_ms) ? 1 : 0;
      if (command != "EXISTS") entries_.erase(args[i]);
    }
    return Integer(found);
  }
  const Entry* const found = Find(args[1], now_ms);
  const Entry& entry = found != nullptr ? *found : kMissing;
  if (!Writes(command)) return Read(args, entry, now_ms);
  auto changed = std::make_shared<Entry>(entry);
  Value reply = Write(args, *changed, now_ms);
  if (changed->fields.empty()) {
    entries_.erase(args[1]);
  } else {
    entries_[args[1]] = std::move(changed);
  }
  return reply;
}

Value Keyspace::Read(const Args& args, const Entry& entry, int64_t now_ms) {
  const std::string& command = args[0];
  const auto field = [&](const std::string& name) {
    const auto it = entry.fields.find(name);
    return it == entry.fields.end() ? Value() : Text(it->second);
  };
  if (command == "TYPE") return Status(entry.type);
  if (command == "PTTL") {
    return Integer(entry.fields.empty() ? -2 : entry.expires_ms.value_or(now_ms - 1) - now_ms);
  }
  if (command == "GET") return field("");
  if (command == "HGET" || command == "ZSCORE") return field(args[2]);
  if (command == "HLEN" || command == "ZCARD") return Integer(entry.fields.size());
  if (command == "HEXISTS") return Integer(entry.fields.count(args[2]));
  if (command[0] == 'Z') return ReadSorted(args, entry);
  std::vector<Value> items;
  if (command == "HSCAN") {  // all in one portion; the pattern is a character and a star
    for (const auto& [name, value] : entry.fields) {
      if (name[0] == args[4][0]) items.insert(items.end(), {Text(name), Text(value)});
    }
    return Array({Text("0"), Array(std::move(items))});
  }
  if (command == "HMGET") {
    for (size_t i = 2; i < args.size(); ++i) items.push_back(field(args[i]));
    return Array(std::move(items));
  }
  for (const auto& [name, value] : entry.fields) {
    items.push_back(Text(name));
    if (command == "HGETALL") items.push_back(Text(value));
  }
  return Array(std::move(items));
}

Value Keyspace::ReadSorted(const Args& args, const Entry& entry) {
  const std::string& command = args[0];
  std::vector<std::pair<double, std::string>> members;
  members.reserve(entry.fields.size());
  for (const auto& [name, score] : entry.fields) members.emplace_back(std::stod(score), name);
  std::ranges::sort(members);
  if (command == "ZRANK") {
    const auto it = std::ranges::find(members, args[2], &std::pair<double, std::string>::second);
    return it == members.end() ? Value() : Integer(it - members.begin());
  }
  int64_t first = 0;
  int64_t last = std::ssize(members);
  if (command == "ZRANGE") {
    const auto rank = [&](const std::string& text) {
      return std::stoll(text) + (text[0] == '-' ? std::ssize(members) : 0);
    };
    first = std::max<int64_t>(rank(args[2]), 0);
    last = rank(args[3]);
  } else {
    const bool reverse = command == "ZREVRANGEBYSCORE";
    std::erase_if(members, [&](const auto& member) {
      return !IsWithin(member.first, args[reverse ? 3 : 2], args[reverse ? 2 : 3]);
    });
    if (command == "ZCOUNT") return Integer(members.size());
    if (reverse) std::ranges::reverse(members);
    if (const auto limit = std::ranges::find(args, "LIMIT"); limit != args.end()) {
      first = std::stoll(limit[1]);
      last = first + std::stoll(limit[2]) - 1;
    }
  }
  std::vector<Value> items;
  for (int64_t i = first; i <= last && i < std::ssize(members); ++i) {
    const std::string& name = members[static_cast<size_t>(i)].second;
    items.push_back(Text(name));
    if (std::ranges::count(args, "WITHSCORES") > 0) items.push_back(Text(entry.fields.at(name)));
  }
  return Array(std::move(items));
}

Value Keyspace::Write(const Args& args, Entry& entry, int64_t now_ms) {
  const std::string& command = args[0];
  if (command == "SET") {
    entry = {"string", {{"", args[2]}}, std::nullopt};
    return Status("OK");
  }
  if (command == "PEXPIRE" || command == "PEXPIREAT") {
    const int64_t at = std::stoll(args[2]) + (command == "PEXPIRE" ? now_ms : 0);
    const bool only_later = args.size() > 3;  // GT
    if (entry.fields.empty() || (only_later && at <= entry.expires_ms.value_or(at))) {
      return Integer(0);
    }
    entry.expires_ms = at;
    if (at <= now_ms) entry.fields.clear();
    return Integer(1);
  }
  if (command == "PERSIST")
    return Integer(std::exchange(entry.expires_ms, std::nullopt).has_value() ? 1 : 0);
  const int64_t before = std::ssize(entry.fields);
  if (command == "HSET") {
    entry.type = "hash";
    for (size_t i = 2; i + 1 < args.size(); i += 2) entry.fields[args[i]] = args[i + 1];
  } else if (command == "HSETNX") {
    entry.type = "hash";
    entry.fields.emplace(args[2], args[3]);
  } else if (command == "ZADD") {
    entry.type = "zset";
    const bool only_new = args[2] == "NX";
    for (size_t i = only_new ? 3 : 2; i + 1 < args.size(); i += 2) {
      if (!only_new || !entry.fields.contains(args[i + 1])) entry.fields[args[i + 1]] = args[i];
    }
  } else {
    for (size_t i = 2; i < args.size(); ++i) entry.fields.erase(args[i]);
  }
  return Integer(std::abs(std::ssize(entry.fields) - before));
}

}  // namespace holdfast::failover
