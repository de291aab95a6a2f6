// SPDX-License-Identifier: Apache-2.0
//
// The directory is a few tables of expiring entries beside the locks, in which the daemons on a
// store describe themselves and their clients to each other. With it, any daemon can report on the
// others. A write may be lost, and a read may be stale, so no lock depends on it. The exception is
// kServerLists, which only a Redlock uses: each of its servers runs reads and writes in order.
//
// Threading: as the store's. Each callback is called once, possibly from within the call, unless
// the store stops first. Requests are sent with the store's next Flush() at the latest.
#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace holdfast {

class Directory {
 public:
  // A store may drop the entries that expire first to keep a table this small. A listing ends here.
  static constexpr size_t kMaxEntries = 50'000;
  static constexpr size_t kMaxNamesPerGet = 256;
  static constexpr size_t kMaxLogBytes = 8192;

  enum class Table { kDaemons, kClients, kWaiters, kHistory, kServerLists };

  struct Change {
    enum class Kind {
      kPut,
      // `value` is whole lines. The oldest lines go, so that at most kMaxLogBytes remain.
      kAppend,
      // Only if the entry still has this value.
      kRemove,
    };
    Kind kind = Kind::kPut;
    Table table = Table::kDaemons;
    std::string name;   // letters, digits, '-' and '_'
    std::string value;  // not empty
    // How long the entry stays at least; a store may take twice as long, or more.
    absl::Duration keep = {};
  };

  struct Entry {
    std::string name;
    std::string value;
    std::optional<absl::Duration> age = std::nullopt;  // since its last write, if the store knows
  };

  using OnDone = std::function<void(absl::Status)>;
  using OnEntries = std::function<void(absl::StatusOr<std::vector<Entry>>)>;

  virtual ~Directory() = default;

  // Changes of one entry are applied in order. After a failure it may or may not have been applied.
  virtual void Write(Change change, OnDone done) = 0;
  // The entries that exist, in any order.
  virtual void Get(Table table, std::vector<std::string> names, OnEntries done) = 0;
  virtual void List(Table table, OnEntries done) = 0;
};

// Part of the stored formats.
absl::string_view TableName(Directory::Table table);

// The value that an entry has after `change`. An empty value stands for no entry.
std::string ValueAfter(const Directory::Change& change, std::string before);

}  // namespace holdfast
