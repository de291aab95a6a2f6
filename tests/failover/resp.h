// SPDX-License-Identifier: Apache-2.0
//
// Commands and replies of the simulated servers, and their wire format (RESP2).
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"

namespace holdfast::failover {

using Args = std::vector<std::string>;

struct Value {
  enum class Kind { kNil, kInteger, kText, kStatus, kError, kArray };
  Kind kind = Kind::kNil;
  int64_t integer = 0;
  std::string text = {};
  std::vector<Value> items = {};
};

inline Value Integer(std::integral auto n) {
  return {Value::Kind::kInteger, static_cast<int64_t>(n)};
}
inline Value Text(std::string text) { return {Value::Kind::kText, 0, std::move(text)}; }
inline Value Status(std::string text) { return {Value::Kind::kStatus, 0, std::move(text)}; }
inline Value Error(std::string text) { return {Value::Kind::kError, 0, std::move(text)}; }
inline Value Array(std::vector<Value> items) {
  return {Value::Kind::kArray, 0, "", std::move(items)};
}

inline void AppendWire(const Value& value, std::string* out) {
  switch (value.kind) {
    case Value::Kind::kNil:
      return absl::StrAppend(out, "$-1\r\n");
    case Value::Kind::kInteger:
      return absl::StrAppend(out, ":", value.integer, "\r\n");
    case Value::Kind::kText:
      return absl::StrAppend(out, "$", value.text.size(), "\r\n", value.text, "\r\n");
    case Value::Kind::kStatus:
      return absl::StrAppend(out, "+", value.text, "\r\n");
    case Value::Kind::kError:
      return absl::StrAppend(out, "-", value.text, "\r\n");
    case Value::Kind::kArray:
      absl::StrAppend(out, "*", value.items.size(), "\r\n");
      for (const Value& item : value.items) AppendWire(item, out);
  }
}

// `wire` has whole commands.
inline std::vector<Args> ParseCommands(absl::string_view wire) {
  const auto length = [&wire] {
    const size_t end = wire.find('\n');
    const size_t n = std::stoul(std::string(wire.substr(1, end)));
    wire.remove_prefix(end + 1);
    return n;
  };
  std::vector<Args> commands;
  while (!wire.empty()) {
    for (std::string& arg : commands.emplace_back(length())) {
      const size_t size = length();
      arg = std::string(wire.substr(0, size));
      wire.remove_prefix(size + 2);
    }
  }
  return commands;
}

inline std::string Wire(const Value& value) {
  std::string wire;
  AppendWire(value, &wire);
  return wire;
}

}  // namespace holdfast::failover
