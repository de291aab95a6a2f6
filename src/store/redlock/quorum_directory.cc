// SPDX-License-Identifier: Apache-2.0
#include "src/store/redlock/quorum_directory.h"

#include <map>
#include <memory>

namespace holdfast::redlock {
namespace {

using DirectoryEntries = std::vector<Directory::Entry>;

// Collects the servers' responses to one request.
class DirectoryPoll {
 public:
  DirectoryPoll(size_t servers, Directory::OnEntries done)
      : servers_(servers), done_(std::move(done)) {}

  void Take(absl::StatusOr<DirectoryEntries> response) {
    if (done_ == nullptr) return;
    ++responses_;
    if (response.ok()) Merge(*std::move(response));
    if (2 * successes_ <= servers_ && responses_ < servers_) return;
    DirectoryEntries entries;
    for (auto& [name, entry] : newest_) entries.push_back(std::move(entry));
    if (successes_ > 0) response = std::move(entries);
    std::exchange(done_, nullptr)(std::move(response));
  }

 private:
  void Merge(DirectoryEntries entries) {
    ++successes_;
    for (Directory::Entry& entry : entries) {
      const auto [known, is_new] = newest_.try_emplace(entry.name);
      if (is_new || entry.age < known->second.age) known->second = std::move(entry);
    }
  }

  const size_t servers_;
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
  AskAll(write, [done = std::move(done)](const auto& response) { done(response.status()); });
}

void QuorumDirectory::Get(Table table, std::vector<std::string> names, OnEntries done) {
  AskAll(
      [&](Directory& server, OnEntries respond) { server.Get(table, names, std::move(respond)); },
      std::move(done));
}

void QuorumDirectory::List(Table table, OnEntries done) {
  AskAll([&](Directory& server, OnEntries respond) { server.List(table, std::move(respond)); },
         std::move(done));
}

void QuorumDirectory::AskAll(const std::function<void(Directory&, OnEntries)>& ask,
                             OnEntries done) {
  if (servers_.empty()) return done(absl::UnimplementedError("the servers have no directory"));
  const auto poll = std::make_shared<DirectoryPoll>(servers_.size(), std::move(done));
  for (Directory* const server : servers_) {
    ask(*server, [poll](auto response) { poll->Take(std::move(response)); });
  }
}

}  // namespace holdfast::redlock
