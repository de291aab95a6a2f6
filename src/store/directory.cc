// SPDX-License-Identifier: Apache-2.0
#include "src/store/directory.h"

#include <array>

namespace holdfast {

absl::string_view TableName(Directory::Table table) {
  constexpr std::array<absl::string_view, 5> kNames = {"daemons", "clients", "waiters", "history",
                                                       "server-lists"};
  return kNames.at(static_cast<size_t>(table));
}

std::string ValueAfter(const Directory::Change& change, std::string before) {
  switch (change.kind) {
    case Directory::Change::Kind::kPut:
      return change.value;
    case Directory::Change::Kind::kRemove:
      return before == change.value ? "" : before;
    case Directory::Change::Kind::kAppend:
      break;
  }
  before += change.value;
  if (before.size() <= Directory::kMaxLogBytes) return before;
  return before.substr(before.find('\n', before.size() - Directory::kMaxLogBytes - 1) + 1);
}

}  // namespace holdfast
