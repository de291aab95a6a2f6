// SPDX-License-Identifier: Apache-2.0
#include "src/store/memory/state_folder.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <nlohmann/json.hpp>
#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "src/base/durations.h"
#include "src/base/limits.h"
#include "src/base/status.h"
#include "src/store/memory/durable_file.h"
#include "src/store/table/record_numbers.h"

namespace holdfast::memory {
namespace {

using nlohmann::json;

// 1: the records are CBOR.
constexpr int64_t kFolderFormat = 2;
constexpr char kHeader[] = "state.json";
constexpr char kTokens[] = "tokens";
constexpr char kHolds[] = "holds.lmdb";
constexpr char kDamagedHolds[] = "holds.lmdb.damaged";
constexpr char kLock[] = "lock";
// Further keys are only counted.
constexpr size_t kMaxKeysInNote = 10;
// A new file system has this at its root.
constexpr char kLostAndFound[] = "lost+found";

std::optional<int64_t> Number(const json& object, const char* field) {
  const auto it = object.find(field);
  if (it == object.end() || !it->is_number_integer()) return std::nullopt;
  return it->get<int64_t>();
}

// A record that no store could have written is not a lock.
void SeparateWrongTypes(BootTime now, FolderContents* contents) {
  const auto is_wrong_type = [&](const NamedRecord& named) {
    if (table::IsInRange(named.record, now)) return false;
    contents->wrong_type_keys.push_back(named.name);
    return true;
  };
  std::erase_if(contents->records, is_wrong_type);
}

std::string WrongTypeNote(const std::vector<KeyName>& wrong_type_keys) {
  if (wrong_type_keys.empty()) return "";
  std::string summary = absl::StrCat("; the data under ", wrong_type_keys.size(),
                                     " keys is not a lock, and was not modified: ");
  for (size_t i = 0; i < wrong_type_keys.size() && i < kMaxKeysInNote; ++i) {
    absl::StrAppend(&summary, i > 0 ? ", " : "", wrong_type_keys[i].ToString());
  }
  return wrong_type_keys.size() > kMaxKeysInNote ? summary + ", ..." : summary;
}

// Two boot clocks cannot be compared, so leases continue as if no time had passed. Only a block
// that outlasts them, such as a minimum hold of hours, counts `downtime` by the time of day.
void MoveTimes(BootTime from, BootTime to, absl::Duration downtime, absl::Duration max_lease,
               table::KeyRecord& record) {
  const auto move_block = [&](BootTime& end) {
    const absl::Duration left = end - from;
    end = left > absl::ZeroDuration() ? to + std::max(left - downtime, std::min(left, max_lease))
                                      : BootTime();
  };
  move_block(record.kept_until);
  std::ranges::for_each(record.kept_permits, move_block);
  for (size_t i = 0; i < record.holds.size(); ++i) {
    table::HoldRecord& hold = record.holds.Change(i);
    for (BootTime* time : {&hold.granted_at, &hold.deadline, &hold.max_hold_end}) {
      if (!time->is_infinite()) *time = to + (*time - from);
    }
    move_block(hold.min_until);
  }
}

absl::StatusOr<int> LockFolder(const std::string& folder) {
  const std::string path = absl::StrCat(folder, "/", kLock);
  const int fd = open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (fd < 0) {
    return Fail(Reason::kStoreError, "store",
                absl::ErrnoToStatus(errno, absl::StrCat("cannot open ", path)).message());
  }
  if (flock(fd, LOCK_EX | LOCK_NB) == 0) return fd;
  const int error = errno;
  close(fd);
  if (error == EWOULDBLOCK) {
    return Fail(Reason::kStoreError, "store",
                absl::StrCat("another holdfastd uses the state directory ", folder,
                             "; stop it, or give this one its own directory"));
  }
  return Fail(Reason::kStoreError, "store",
              absl::ErrnoToStatus(error, absl::StrCat("cannot lock ", path)).message());
}

}  // namespace

struct StateFolder::Header {
  std::string boot_id;
  BootTime opened_at;
  BootTime grace_until;
  absl::Duration max_lease;
  // Of an orderly stop. Every release writes a header without them before it grants anything.
  std::optional<BootTime> stopped_at = std::nullopt;
  int64_t stopped_unix_millis = 0;
};

std::string ReadBootId() {
  const std::optional<std::string> id = ReadSmallFile("/proc/sys/kernel/random/boot_id");
  return std::string(absl::StripSuffix(id.value_or(""), "\n"));
}

StateFolder::StateFolder(FolderOptions options, int lock_fd, BootTime now)
    : options_(std::move(options)), lock_fd_(lock_fd), opened_at_(now) {}

StateFolder::~StateFolder() {
  holds_.reset();
  close(lock_fd_);
}

absl::StatusOr<std::unique_ptr<StateFolder>> StateFolder::Open(FolderOptions options, BootTime now,
                                                               FolderContents* contents) {
  const absl::StatusOr<bool> made = MakeFolderDurably(options.path);
  if (!made.ok()) return made.status();
  const absl::StatusOr<int> lock_fd = LockFolder(options.path);
  if (!lock_fd.ok()) return lock_fd.status();
  std::unique_ptr<StateFolder> folder(new StateFolder(std::move(options), *lock_fd, now));
  // With only the lock file, nothing was granted: state.json is written before any grant.
  const bool empty = IsEmptyFolder(folder->options_.path, {kLock, kLostAndFound});
  absl::Status status = empty ? folder->Initialize(*made, contents) : folder->Recover(contents);
  if (!status.ok()) return status;
  return folder;
}

absl::Status StateFolder::Initialize(bool made, FolderContents* contents) {
  const absl::string_view found =
      made ? "there was no state directory" : "the state directory was empty";
  const bool lost = options_.empty_means_lost && !options_.no_grace;
  if (lost) contents->grace_until = opened_at_ + options_.max_lease;
  contents->summary =
      absl::StrCat(found, lost ? ": earlier locks may have been lost (--empty-state=grace)"
                               : ": starting as a new store");
  auto holds = HoldDatabase::Create(PathOf(kHolds), options_.boot_id, options_.max_bytes);
  if (!holds.ok()) return holds.status();
  holds_ = *std::move(holds);
  // The header comes last: a folder without one was not finished, and gets a grace period.
  return WriteHeader({.boot_id = options_.boot_id,
                      .opened_at = opened_at_,
                      .grace_until = contents->grace_until,
                      .max_lease = options_.max_lease});
}

absl::Status StateFolder::Recover(FolderContents* contents) {
  Header found;
  absl::Status header_status = ReadHeader(&found);
  if (ReasonOf(header_status) == Reason::kUnsupported) return header_status;
  if (found.stopped_at.has_value() && !options_.boot_id.empty() &&
      found.boot_id != options_.boot_id) {
    header_status = MoveToThisBoot(&found);
  }

  std::string loss = header_status.ok() ? LoadHolds(found, &contents->records)
                                        : std::string(header_status.message());
  const bool keep_holds = loss.empty();
  const std::string token_loss = ReadTokens(&contents->last_token);
  if (keep_holds) loss = token_loss;
  SeparateWrongTypes(opened_at_, contents);
  for (const NamedRecord& named : contents->records) {
    contents->last_token = std::max(contents->last_token, named.record.token);
  }

  const absl::Duration longest = std::max(found.max_lease, options_.max_lease);
  if (!options_.no_grace) {
    contents->grace_until = loss.empty() ? found.grace_until : opened_at_ + longest;
  }
  contents->summary =
      loss.empty() ? absl::StrCat(contents->records.size(), " keys restored") : loss;
  contents->wrong_type_note = WrongTypeNote(contents->wrong_type_keys);
  // A longer lease than ours may still be valid, in a restored hold or behind a grace period.
  const bool longer = !contents->records.empty() || contents->grace_until > opened_at_;
  absl::Status status = WriteHeader({.boot_id = options_.boot_id,
                                     .opened_at = opened_at_,
                                     .grace_until = contents->grace_until,
                                     .max_lease = longer ? longest : options_.max_lease});
  if (!status.ok() || keep_holds) return status;
  auto holds = HoldDatabase::Create(PathOf(kHolds), options_.boot_id, options_.max_bytes);
  if (!holds.ok()) return holds.status();
  holds_ = *std::move(holds);
  return absl::OkStatus();
}

// The header comes last. Until then the holds' boot id does not match it, which counts as a loss.
absl::Status StateFolder::MoveToThisBoot(Header* found) {
  std::vector<NamedRecord> records;
  absl::Status status =
      HoldDatabase::Load(PathOf(kHolds), found->boot_id, options_.max_bytes, &records).status();
  if (!status.ok()) return status;
  const absl::Duration downtime = std::max(
      absl::Milliseconds(options_.unix_millis) - absl::Milliseconds(found->stopped_unix_millis),
      absl::ZeroDuration());
  const BootTime stopped_at = *std::exchange(found->stopped_at, std::nullopt);
  std::vector<HoldDatabase::Change> changes;
  changes.reserve(records.size());
  for (NamedRecord& named : records) {
    if (!table::IsInRange(named.record, stopped_at)) {
      return absl::DataLossError("the state from before the last reboot is damaged");
    }
    MoveTimes(stopped_at, opened_at_, downtime, found->max_lease, named.record);
    changes.push_back({&named.name, &named.record});
  }
  const auto holds = HoldDatabase::Create(PathOf(kHolds), options_.boot_id, options_.max_bytes);
  found->boot_id = options_.boot_id;
  found->opened_at = opened_at_;
  found->grace_until = opened_at_ + (found->grace_until - stopped_at);
  return holds.ok() ? (*holds)->Write(changes) : holds.status();
}

std::string StateFolder::LoadHolds(const Header& found, std::vector<NamedRecord>* records) {
  if (options_.boot_id.empty() || found.boot_id != options_.boot_id) {
    return "the state was written before the last reboot, so its locks are discarded";
  }
  if (found.opened_at > opened_at_) {
    return "the boot clock is behind the time in the state directory, so its locks are discarded";
  }
  auto holds = HoldDatabase::Load(PathOf(kHolds), options_.boot_id, options_.max_bytes, records);
  if (!holds.ok()) {
    records->clear();
    const bool kept = rename(PathOf(kHolds).c_str(), PathOf(kDamagedHolds).c_str()) == 0;
    return absl::StrCat("cannot read the stored locks: ", holds.status().message(),
                        kept ? absl::StrCat("; moved to ", kDamagedHolds) : "");
  }
  holds_ = *std::move(holds);
  return "";
}

std::string StateFolder::ReadTokens(int64_t* last_token) const {
  const std::optional<std::string> text = ReadSmallFile(PathOf(kTokens));
  int64_t below = 0;
  if (text.has_value() && absl::SimpleAtoi(*text, &below) && below > 0 &&
      below <= limits::kMaxToken) {
    *last_token = below - 1;
    return "";
  }
  // If no range was ever reserved, nothing was granted.
  if (access(PathOf(kTokens).c_str(), F_OK) != 0 && errno == ENOENT) return "";
  return "cannot read the reserved fencing tokens";
}

absl::Status StateFolder::ReadHeader(Header* found) const {
  const std::optional<std::string> text = ReadSmallFile(PathOf(kHeader));
  if (!text.has_value())
    return absl::NotFoundError("the state directory has files, but no state.json");
  const json object = json::parse(*text, nullptr, /*allow_exceptions=*/false);
  absl::Status unreadable = absl::NotFoundError("state.json cannot be read");
  if (!object.is_object()) return unreadable;
  const auto format = Number(object, "format");
  if (format.has_value() && *format > kFolderFormat) {
    return Fail(Reason::kUnsupported, "store",
                absl::StrCat("the state directory ", options_.path, " has format ", *format,
                             ", but this holdfastd supports formats up to ", kFolderFormat,
                             "; upgrade it"));
  }
  const auto boot = object.find("boot_id");
  const auto opened = Number(object, "opened_at_ns");
  const auto grace = Number(object, "grace_until_ns");
  const auto lease = Number(object, "max_lease_ms");
  if (!format || *format < 1 || boot == object.end() || !boot->is_string() || !opened || !grace ||
      !lease) {
    return unreadable;
  }
  found->boot_id = boot->get_ref<const std::string&>();
  found->opened_at = BootTime::FromNanos(*opened);
  // No grace period is longer than this, and the stored one has already begun.
  found->grace_until = std::min(
      BootTime::FromNanos(*grace),
      (found->boot_id == options_.boot_id ? opened_at_ : found->opened_at) + limits::kMaxMaxLease);
  if (const auto stopped = Number(object, "stopped_at_ns"); *opened >= 0 && stopped >= opened) {
    found->stopped_at = BootTime::FromNanos(*stopped);
    found->stopped_unix_millis = Number(object, "stopped_unix_ms").value_or(options_.unix_millis);
  }
  found->max_lease =
      std::clamp(absl::Milliseconds(*lease), absl::ZeroDuration(), limits::kMaxMaxLease);
  return absl::OkStatus();
}

absl::Status StateFolder::WriteHeader(const Header& header) const {
  json object = {{"format", kFolderFormat},
                 {"boot_id", header.boot_id},
                 {"opened_at_ns", header.opened_at.nanos()},
                 {"grace_until_ns", header.grace_until.nanos()},
                 {"max_lease_ms", absl::ToInt64Milliseconds(header.max_lease)}};
  if (header.stopped_at.has_value()) {
    object["stopped_at_ns"] = header.stopped_at->nanos();
    object["stopped_unix_ms"] = header.stopped_unix_millis;
  }
  return WriteDurably(options_.path, kHeader, object.dump() + "\n");
}

absl::Status StateFolder::ReserveTokens(int64_t below) {
  return WriteDurably(options_.path, kTokens, absl::StrCat(below, "\n"));
}

absl::Status StateFolder::EndGrace() {
  return WriteHeader({.boot_id = options_.boot_id,
                      .opened_at = opened_at_,
                      .grace_until = BootTime(),
                      .max_lease = options_.max_lease});
}

absl::Status StateFolder::RecordStop(BootTime now, int64_t unix_millis) {
  Header header;
  absl::Status status = ReadHeader(&header);
  status.Update(holds_->Sync());
  header.stopped_at = now;
  header.stopped_unix_millis = unix_millis;
  // Another daemon may have made a new directory under this name.
  return status.ok() && header.opened_at == opened_at_ ? WriteHeader(header) : status;
}

std::string StateFolder::PathOf(const char* name) const {
  return absl::StrCat(options_.path, "/", name);
}

}  // namespace holdfast::memory
