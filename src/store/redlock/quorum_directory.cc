// SPDX-License-Identifier: Apache-2.0
#include "src/store/redlock/quorum_directory.h"

#include <map>
#include <memory>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace holdfast::redlock {
namespace {

using DirectoryEntries = std::vector<Directory::Entry>;

// The longer one, followed by the lines that only the other has.
std::string UnionOfLogs(std::string log, std::string other) {
  if (log.size() < other.size()) std::swap(log, other);
  const std::set<std::string> known = absl::StrSplit(log, '\n');
  for (const std::string& line :
       std::vector<std::string>(absl::StrSplit(other, '\n', absl::SkipEmpty()))) {
    if (!known.contains(line)) absl::StrAppend(&log, line, "\n");
  }
  return log;
}

// Collects the servers' responses to one request.
class DirectoryPoll {
 public:
  DirectoryPoll(size_t servers, bool of_logs, Directory::OnEntries done)
      : servers_(servers), of_logs_(of_logs), done_(std::move(done)) {}

  void Take(absl::StatusOr<DirectoryEntries> response) {
    if (done_ == nullptr) return;
    ++responses_;
    const absl::Status status = response.status();
    if (status.ok()) Merge(*std::move(response));
    if (2 * successes_ <= servers_ && responses_ < servers_) return;
    const Directory::OnEntries done = std::exchange(done_, nullptr);
    if (successes_ == 0) return done(status);
    DirectoryEntries entries;
    for (auto& [name, entry] : newest_) entries.push_back(std::move(entry));
    done(std::move(entries));
  }

 private:
  void Merge(DirectoryEntries entries) {
    ++successes_;
    for (Directory::Entry& entry : entries) {
      const auto [known, is_new] = newest_.try_emplace(entry.name);
      if (!is_new && of_logs_) {
        known->second.value = UnionOfLogs(std::move(known->second.value), std::move(entry.value));
      } else if (is_new || entry.age < known->second.age) {
        known->second = std::move(entry);
      }
    }
  }

  const size_t servers_;
  const bool of_logs_;
  Directory::OnEntries done_;
  size_t responses_ = 0;
  size_t successes_ = 0;
  std::map<std::string, Directory::Entry> newest_;
};

}  // namespace

void QuorumDirectory::Write(Change change, OnDone done) {
  const auto write = [&change](Directory& server, OnEntries respond) {
    server.Write(change, [respond = std::move(respond)](const absl::Status& status) {
      status.ok() ? respond(DirectoryEntries()) : respond(status);
    });
  };
  AskAll(change.table, write,
         [done = std::move(done)](const auto& response) { done(response.status()); });
}

void QuorumDirectory::Get(Table table, std::vector<std::string> names, OnEntries done) {
  AskAll(
      table,
      [&](Directory& server, OnEntries respond) { server.Get(table, names, std::move(respond)); },
      std::move(done));
}

void QuorumDirectory::List(Table table, OnEntries done) {
  AskAll(
      table, [&](Directory& server, OnEntries respond) { server.List(table, std::move(respond)); },
      std::move(done));
}

void QuorumDirectory::AskAll(Table table, const std::function<void(Directory&, OnEntries)>& ask,
                             OnEntries done) {
  if (servers_.empty()) return done(absl::UnimplementedError("the servers have no directory"));
  const auto poll =
      std::make_shared<DirectoryPoll>(servers_.size(), table == Table::kHistory, std::move(done));
  for (Directory* const server : servers_) {
    ask(*server, [poll](auto response) { poll->Take(std::move(response)); });
  }
}

}  // namespace holdfast::redlock
