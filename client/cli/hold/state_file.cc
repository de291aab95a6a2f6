// SPDX-License-Identifier: Apache-2.0
#include "client/cli/hold/state_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "client/cli/common/report.h"
#include "client/lib/convert.h"
#include "src/base/status.h"

namespace holdfast::cli {
namespace {

constexpr off_t kMaxStateBytes = 1 << 20;
constexpr char kStopLine[] = "{\"stop\":true}\n";
// In the order of LockStatus::Kind.
constexpr std::array<absl::string_view, 4> kKindNames = {"held", "released", "lost", "unknown"};

std::string JsonLine(const nlohmann::json& object) {
  return object.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) + "\n";
}

struct flock WholeFileLock() {
  struct flock lock = {};
  lock.l_type = F_WRLCK;
  return lock;
}

}  // namespace

std::string ToLine(const LockStatus& status) {
  return JsonLine(
      {{"key", status.key},
       {"status", std::string(kKindNames.at(static_cast<size_t>(status.kind)))},
       {"why", status.why},
       {"max_hold_remaining_ms", absl::ToInt64Milliseconds(status.max_hold_remaining)}});
}

std::vector<LockStatus> ParseStatusLines(absl::string_view text) {
  std::vector<LockStatus> all;
  for (const absl::string_view line : absl::StrSplit(text, '\n', absl::SkipEmpty())) {
    try {
      const auto object = nlohmann::json::parse(line);
      const auto* const name =
          std::ranges::find(kKindNames, object.at("status").get<std::string>());
      if (name == kKindNames.end()) continue;
      all.push_back({object.at("key").get<std::string>(),
                     static_cast<LockStatus::Kind>(name - kKindNames.begin()),
                     object.at("why").get<std::string>(),
                     absl::Milliseconds(object.at("max_hold_remaining_ms").get<int64_t>())});
    } catch (const nlohmann::json::exception&) {
      continue;
    }
  }
  return all;
}

absl::StatusOr<int> OpenOwnFile(const std::string& path, int flags) {
  const int fd = open(path.c_str(), flags | O_RDWR | O_APPEND | O_NOFOLLOW | O_CLOEXEC, 0600);
  const auto refuse = [fd](absl::string_view cause) {
    close(fd);
    return absl::InvalidArgumentError(cause);
  };
  struct stat info = {};
  if (fd < 0 || fstat(fd, &info) != 0) {
    return refuse(errno == ELOOP ? "it is a symbolic link" : strerror(errno));
  }
  if (!S_ISREG(info.st_mode)) return refuse("it is not a regular file");
  // A state file's address decides where the bearer token is sent.
  if (info.st_uid != geteuid()) return refuse("it belongs to another user");
  return fd;
}

bool IsAtPath(int fd, const std::string& path) {
  struct stat opened = {};
  struct stat named = {};
  return fstat(fd, &opened) == 0 && lstat(path.c_str(), &named) == 0 &&
         opened.st_dev == named.st_dev && opened.st_ino == named.st_ino;
}

std::string ReadWhole(int fd) {
  std::string text(std::clamp<off_t>(lseek(fd, 0, SEEK_END), 0, kMaxStateBytes), '\0');
  text.resize(std::max<ssize_t>(pread(fd, text.data(), text.size(), 0), 0));
  return text;
}

StateFile::StateFile(StateFile&& other) noexcept
    : path_(std::move(other.path_)), fd_(std::exchange(other.fd_, -1)) {}

StateFile::~StateFile() { close(fd_); }

absl::StatusOr<StateFile> StateFile::OpenWith(const std::string& path, int flags) {
  const absl::StatusOr<int> fd = OpenOwnFile(path, flags);
  StateFile file(path, fd.value_or(-1));
  if (!fd.ok()) return file.Error(fd.status().message());
  return file;
}

absl::StatusOr<StateFile> StateFile::Open(const std::string& path) { return OpenWith(path, 0); }

absl::StatusOr<StateFile> StateFile::Create(const std::string& path) {
  absl::StatusOr<StateFile> file = OpenWith(path, O_CREAT);
  if (!file.ok()) return file;
  const struct flock lock = WholeFileLock();
  if (fcntl(file->fd_, F_OFD_SETLK, &lock) != 0) {
    return file->Error(errno == EAGAIN ? "another `holdfast hold` uses it; give each its own file"
                                       : strerror(errno));
  }
  // Its last user removed it between the open and the lock.
  if (!IsAtPath(file->fd_, path)) return Create(path);
  if (const auto earlier = file->Read(); !earlier.ok()) return earlier.status();
  if (fchmod(file->fd_, 0600) != 0 || ftruncate(file->fd_, 0) != 0) {
    return file->Error(strerror(errno));
  }
  return file;
}

absl::Status StateFile::Write(const HeldLocks& locks) const {
  nlohmann::json state = {{"address", locks.address},
                          {"max_hold_end_boot_ns", locks.max_hold_end.nanos()},
                          {"socket", locks.socket},
                          {"callers", locks.callers},
                          {"since_boot_ns", locks.since.nanos()}};
  for (const v1::Grant& grant : locks.grants) state["locks"].push_back(ToJson(grant));
  return Append(JsonLine(state));
}

absl::StatusOr<HeldLocks> StateFile::Read() const {
  HeldLocks locks;
  const std::string text = ReadWhole(fd_);
  if (text.empty()) return locks;
  try {
    const auto state = nlohmann::json::parse(text.substr(0, text.find('\n')));
    locks.address = state.at("address").get<std::string>();
    locks.max_hold_end = BootTime::FromNanos(state.at("max_hold_end_boot_ns").get<int64_t>());
    locks.socket = state.value("socket", "");
    locks.callers = state.value("callers", locks.callers);
    locks.since = BootTime::FromNanos(state.value("since_boot_ns", locks.since.nanos()));
    for (const nlohmann::json& lock : state.at("locks")) {
      v1::Grant& grant = locks.grants.emplace_back();
      grant.set_namespace_(lock.at("namespace").get<std::string>());
      grant.set_key(lock.at("key").get<std::string>());
      grant.set_owner(lock.at("owner").get<std::string>());
      grant.set_hold_id(lock.at("hold_id").get<std::string>());
      grant.set_fencing_token(lock.at("fencing_token").get<int64_t>());
      *grant.mutable_lease() =
          client::ToMessage(absl::Milliseconds(lock.value("lease_ms", int64_t{0})));
    }
  } catch (const nlohmann::json::exception&) {
    return Error("it was not written by `holdfast hold`");
  }
  return locks;
}

absl::Status StateFile::Record(const LockStatus& status) const { return Append(ToLine(status)); }

std::optional<LockStatus> StateFile::StatusOf(const std::string& key) const {
  std::optional<LockStatus> last;
  for (LockStatus& status : ParseStatusLines(ReadWhole(fd_))) {
    if (status.key == key) last = std::move(status);
  }
  return last;
}

bool StateFile::IsInUse() const {
  struct flock lock = WholeFileLock();
  return fcntl(fd_, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

absl::Status StateFile::RequestStop() const { return Append(kStopLine); }

bool StateFile::IsStopRequested() const {
  return absl::StrContains(ReadWhole(fd_), absl::StrCat("\n", kStopLine));
}

void StateFile::Remove() const {
  const struct flock lock = WholeFileLock();
  // The background process of 0.3.0 ends a moment after the release.
  const bool is_ours = fcntl(fd_, F_OFD_SETLK, &lock) == 0 || IsStopRequested();
  if (is_ours && IsAtPath(fd_, path_)) unlink(path_.c_str());
}

absl::Status StateFile::Error(absl::string_view cause) const {
  return Fail(Reason::kInvalidField, "state_file",
              absl::StrCat("cannot use the state file '", path_, "': ", cause));
}

absl::Status StateFile::Append(const std::string& line) const {
  const ssize_t written = write(fd_, line.data(), line.size());
  if (written == std::ssize(line)) return absl::OkStatus();
  return Error(strerror(written < 0 ? errno : ENOSPC));
}

}  // namespace holdfast::cli
