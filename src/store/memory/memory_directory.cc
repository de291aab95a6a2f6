// SPDX-License-Identifier: Apache-2.0
#include "src/store/memory/memory_directory.h"

#include <filesystem>
#include <fstream>
#include <sstream>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "src/store/memory/durable_file.h"

namespace holdfast::memory {
namespace {

constexpr absl::Duration kDirectorySweepInterval = absl::Minutes(1);
// The extension keeps it out of the history's listing.
constexpr char kHeartbeatFile[] = "heartbeat.last";

}  // namespace

MemoryDirectory::MemoryDirectory(const std::string& state_folder, const Clock* clock)
    : history_folder_(state_folder.empty() ? "" : state_folder + "/history"),
      clock_(*clock),
      previous_daemon_(LoadHeartbeat()) {}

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
    if (change.table == Table::kDaemons) SaveHeartbeat(change.name, stored.value);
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
    } else if (table == Table::kDaemons && previous_daemon_ && previous_daemon_->name == name) {
      found.push_back(*previous_daemon_);
    }
  }
  done(std::move(found));
}

void MemoryDirectory::List(Table table, OnEntries done) {
  std::vector<std::string> names;
  for (const auto& [name, stored] : tables_[table]) names.push_back(name);
  if (table == Table::kDaemons && previous_daemon_ &&
      !tables_[table].contains(previous_daemon_->name)) {
    names.push_back(previous_daemon_->name);
  }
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
  CreateFolder();
  std::ofstream file(temporary, std::ios::binary);
  file << value;
  file.close();
  if (file) std::filesystem::rename(temporary, path, error);
  return file && !error ? absl::OkStatus() : absl::UnavailableError("cannot write " + path);
}

void MemoryDirectory::CreateFolder() const {
  std::error_code error;
  if (std::filesystem::create_directory(history_folder_, error)) {
    std::filesystem::permissions(history_folder_, std::filesystem::perms::owner_all, error);
  }
}

// Overwrites in place: ext4 would flush a file that is truncated or renamed, on the loop's thread.
void MemoryDirectory::SaveHeartbeat(const std::string& name, const std::string& value) const {
  if (history_folder_.empty()) return;
  const std::string path = absl::StrCat(history_folder_, "/", kHeartbeatFile);
  std::ofstream file(path, std::ios::binary | std::ios::in);
  if (!file) {
    CreateFolder();
    file.open(path, std::ios::binary);
  }
  file << absl::StrCat(name, " ", value.size(), "\n", value);
}

std::optional<Directory::Entry> MemoryDirectory::LoadHeartbeat() const {
  if (history_folder_.empty()) return std::nullopt;
  const std::string text = ReadFile(kHeartbeatFile);
  const size_t line_end = text.find('\n');
  std::string name;
  size_t size = 0;
  if (line_end == std::string::npos ||
      !(std::istringstream(text.substr(0, line_end)) >> name >> size)) {
    return std::nullopt;
  }
  return Entry{std::move(name), text.substr(line_end + 1, size)};
}

void MemoryDirectory::Sweep(BootTime now) {
  if (now < swept_ + kDirectorySweepInterval) return;
  swept_ = now;
  for (auto& [table, entries] : tables_) {
    std::erase_if(entries, [now](const auto& entry) { return entry.second.expires <= now; });
  }
}

}  // namespace holdfast::memory
