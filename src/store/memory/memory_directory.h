// SPDX-License-Identifier: Apache-2.0
//
// The embedded store's tables of daemons, clients, waiters and history (src/store/directory.h).
// There is only one daemon, so most of them stay in memory. Two things outlive the process:
//  * the history, in a file for each entry that is written without fsync and never expires;
//  * the daemon's last heartbeat, so that the next process can list its predecessor.
//
// Callbacks come from within the call.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "src/base/clock.h"
#include "src/store/directory.h"

namespace holdfast::memory {

class MemoryDirectory final : public Directory {
 public:
  // Without a `state_folder` the history is in memory too. `clock` outlives it.
  MemoryDirectory(const std::string& state_folder, const Clock* clock);

  void Write(Change change, OnDone done) override;
  void Get(Table table, std::vector<std::string> names, OnEntries done) override;
  void List(Table table, OnEntries done) override;

 private:
  struct Stored {
    std::string value;
    BootTime written;
    BootTime expires;
  };
  using Entries = std::map<std::string, Stored>;

  bool IsOnDisk(Table table) const { return table == Table::kHistory && !history_folder_.empty(); }
  std::string ReadFile(const std::string& name) const;
  absl::Status WriteFile(const std::string& name, const std::string& value) const;
  void CreateFolder() const;
  void SaveHeartbeat(const std::string& name, const std::string& value) const;
  std::optional<Entry> LoadHeartbeat() const;
  void Sweep(BootTime now);

  const std::string history_folder_;
  const Clock& clock_;
  const std::optional<Entry> previous_daemon_;
  std::map<Table, Entries> tables_;
  BootTime swept_;
};

}  // namespace holdfast::memory
