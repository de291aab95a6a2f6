// SPDX-License-Identifier: Apache-2.0
#include "src/store/memory/memory_directory.h"

#include <filesystem>
#include <fstream>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "src/store/memory/durable_file.h"

namespace holdfast::memory {
namespace {

constexpr absl::Duration kDirectorySweepInterval = absl::Minutes(1);

}  // namespace

void MemoryDirectory::Write(Change change, OnDone done) {
  if (IsOnDisk(change.table)) {
    return done(WriteFile(change.name, ValueAfter(change, ReadFile(change.name))));
  }
  const BootTime now = clock_.Now();
  Sweep(now);
  Entries& entries = tables_[change.table];
  if (entries.size() >= kMaxEntries && !entries.contains(change.name)) {
    return done(absl::ResourceExhaustedError("the table is full"));
  }
  Stored& stored = entries[change.name];
  stored.value = ValueAfter(change, stored.expires > now ? std::move(stored.value) : "");
  if (stored.value.empty()) {
    entries.erase(change.name);
  } else if (change.kind != Change::Kind::kRemove) {
    stored.written = now;
    stored.expires = now + change.keep;
  }
  done(absl::OkStatus());
}

void MemoryDirectory::Get(Table table, std::vector<std::string> names, OnEntries done) {
  const BootTime now = clock_.Now();
  const Entries& entries = tables_[table];
  std::vector<Entry> found;
  for (std::string& name : names) {
    if (IsOnDisk(table)) {
      std::string value = ReadFile(name);
      if (!value.empty()) found.push_back({std::move(name), std::move(value)});
    } else if (const auto it = entries.find(name);
               it != entries.end() && it->second.expires > now) {
      found.push_back({std::move(name), it->second.value, now - it->second.written});
    }
  }
  done(std::move(found));
}

void MemoryDirectory::List(Table table, OnEntries done) {
  std::vector<std::string> names;
  for (const auto& [name, stored] : tables_[table]) names.push_back(name);
  if (IsOnDisk(table)) {
    std::error_code error;
    for (std::filesystem::directory_iterator file(history_folder_, error), end; file != end;
         file.increment(error)) {
      if (!file->path().has_extension()) names.push_back(file->path().filename());
    }
  }
  Get(table, std::move(names), std::move(done));
}

std::string MemoryDirectory::ReadFile(const std::string& name) const {
  return ReadSmallFile(absl::StrCat(history_folder_, "/", name)).value_or("");
}

absl::Status MemoryDirectory::WriteFile(const std::string& name, const std::string& value) const {
  const std::string path = absl::StrCat(history_folder_, "/", name);
  const std::string temporary = absl::StrCat(history_folder_, "/next.tmp");
  std::error_code error;
  if (std::filesystem::create_directory(history_folder_, error)) {
    std::filesystem::permissions(history_folder_, std::filesystem::perms::owner_all, error);
  }
  std::ofstream file(temporary, std::ios::binary);
  file << value;
  file.close();
  if (file) std::filesystem::rename(temporary, path, error);
  return file && !error ? absl::OkStatus() : absl::UnavailableError("cannot write " + path);
}

void MemoryDirectory::Sweep(BootTime now) {
  if (now < swept_ + kDirectorySweepInterval) return;
  swept_ = now;
  for (auto& [table, entries] : tables_) {
    std::erase_if(entries, [now](const auto& entry) { return entry.second.expires <= now; });
  }
}

}  // namespace holdfast::memory
