// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/record_directory.h"

#include <utility>

#include "absl/strings/str_cat.h"

namespace holdfast::versioned {
namespace {

constexpr int kMaxDirectoryAttempts = 8;
constexpr size_t kMaxRememberedVersions = 1024;

std::string NamespaceOfTable(Directory::Table table) { return absl::StrCat("!", TableName(table)); }

absl::Status DirectoryStatusOf(const StoreFailure& failure) {
  return failure.kind == StoreFailureKind::kUnreachable
             ? absl::UnavailableError(failure.message)
             : absl::FailedPreconditionError(failure.message);
}

}  // namespace

void RecordDirectory::Write(Change change, OnDone done) {
  const KeyName name{NamespaceOfTable(change.table), change.name};
  const OnDone finish = [this, name, done = std::move(done)](absl::Status status) {
    Next(name);
    done(std::move(status));
  };
  Enqueue(name, [this, name, change = std::move(change), finish] {
    const auto written = written_.extract(name);
    if (change.kind == Change::Kind::kPut) {
      const Snapshot seen{.version = written.empty() ? Version() : written.mapped()};
      return Commit(name, change, seen, kMaxDirectoryAttempts, finish);
    }
    service_.Read(name, [this, name, change, finish](const Reply& reply) {
      if (reply.kind == Reply::Kind::kFailed) return finish(DirectoryStatusOf(reply.failure));
      Commit(name, change, reply.now, kMaxDirectoryAttempts, finish);
    });
  });
}

void RecordDirectory::Commit(const KeyName& name, const Change& change, const Snapshot& seen,
                             int attempts, const OnDone& done) {
  std::string value = ValueAfter(change, seen.value);
  if (change.kind == Change::Kind::kRemove && value == seen.value) return done(absl::OkStatus());
  if (attempts == 0) return done(absl::AbortedError("other daemons keep changing the entry"));
  const auto on_reply = [this, name, change, attempts, done](const Reply& reply) {
    if (reply.kind == Reply::Kind::kFailed) return done(DirectoryStatusOf(reply.failure));
    if (reply.kind == Reply::Kind::kConflict) {
      return Commit(name, change, reply.now, attempts - 1, done);
    }
    if (written_.size() >= kMaxRememberedVersions) written_.clear();
    if (change.kind == Change::Kind::kPut) written_[name] = reply.now.version;
    done(absl::OkStatus());
  };
  service_.Commit(
      {.name = name, .expected = seen.version, .value = std::move(value), .keep = change.keep},
      on_reply);
}

void RecordDirectory::Get(Table table, std::vector<std::string> names, OnEntries done) {
  if (names.empty()) return done(std::vector<Entry>());
  struct Reads {
    size_t pending;
    OnEntries done;
    absl::StatusOr<std::vector<Entry>> found = std::vector<Entry>();
  };
  const auto reads = std::make_shared<Reads>(Reads{names.size(), std::move(done)});
  for (const std::string& key : names) {
    const KeyName name{NamespaceOfTable(table), key};
    const auto on_reply = [this, name, reads](const Reply& reply) {
      Next(name);
      if (reply.kind == Reply::Kind::kFailed) {
        reads->found = DirectoryStatusOf(reply.failure);
      } else if (reads->found.ok() && reply.now.version.exists()) {
        reads->found->push_back({std::string(name.key), reply.now.value});
      }
      if (--reads->pending == 0) reads->done(std::move(reads->found));
    };
    Enqueue(name, [this, name, on_reply] { service_.Read(name, on_reply); });
  }
}

void RecordDirectory::List(Table table, OnEntries done) {
  ListFrom(NamespaceOfTable(table), "", std::make_shared<std::vector<Entry>>(), done);
}

void RecordDirectory::ListFrom(const std::string& ns, const std::string& cursor,
                               const std::shared_ptr<std::vector<Entry>>& found,
                               const OnEntries& done) {
  service_.List(ns, "", cursor, [this, ns, found, done](const Page& page) {
    if (page.failed) return done(DirectoryStatusOf(page.failure));
    for (const auto& [name, record] : page.records) {
      found->push_back({std::string(name.key), record.value});
    }
    if (page.next_cursor.empty() || found->size() >= kMaxEntries) return done(std::move(*found));
    ListFrom(ns, page.next_cursor, found, done);
  });
}

void RecordDirectory::Enqueue(const KeyName& name, std::function<void()> task) {
  const auto [queue, was_idle] = waiting_.try_emplace(name);
  if (was_idle) return task();
  queue->second.push_back(std::move(task));
}

void RecordDirectory::Next(const KeyName& name) {
  const auto queue = waiting_.find(name);
  if (queue->second.empty()) return waiting_.erase(queue);
  const std::function<void()> task = std::move(queue->second.front());
  queue->second.pop_front();
  task();
}

}  // namespace holdfast::versioned
