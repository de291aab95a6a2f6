// SPDX-License-Identifier: Apache-2.0
#include "client/cli/hold/state_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/cli/common/report.h"
#include "client/lib/convert.h"
#include "src/base/status.h"

namespace holdfast::cli {
namespace {

constexpr off_t kMaxStateBytes = 1 << 20;

struct flock WholeFileLock() {
  struct flock lock = {};
  lock.l_type = F_WRLCK;
  return lock;
}

}  // namespace

StateFile::StateFile(StateFile&& other) noexcept
    : path_(std::move(other.path_)), fd_(std::exchange(other.fd_, -1)) {}

StateFile::~StateFile() { close(fd_); }

absl::StatusOr<StateFile> StateFile::OpenWith(const std::string& path, int flags) {
  StateFile file(path, -1);
  file.fd_ = open(path.c_str(), flags | O_RDWR | O_APPEND | O_NOFOLLOW | O_CLOEXEC, 0600);
  struct stat info = {};
  if (file.fd_ < 0 || fstat(file.fd_, &info) != 0) {
    return file.Error(errno == ELOOP ? "it is a symbolic link" : strerror(errno));
  }
  if (!S_ISREG(info.st_mode)) return file.Error("it is not a regular file");
  // Its address decides where the bearer token is sent.
  if (info.st_uid != geteuid()) return file.Error("it belongs to another user");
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
  if (const auto earlier = file->Read(); !earlier.ok()) return earlier.status();
  if (fchmod(file->fd_, 0600) != 0 || ftruncate(file->fd_, 0) != 0) {
    return file->Error(strerror(errno));
  }
  return file;
}

absl::Status StateFile::Write(const HeldLocks& locks) const {
  nlohmann::json state = {{"address", locks.address},
                          {"max_hold_end_boot_ns", locks.max_hold_end.nanos()}};
  for (const v1::Grant& grant : locks.grants) state["locks"].push_back(ToJson(grant));
  return Append(state.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) + "\n");
}

absl::StatusOr<HeldLocks> StateFile::Read() const {
  HeldLocks locks;
  const std::string text = Contents();
  if (text.empty()) return locks;
  try {
    const auto state = nlohmann::json::parse(text.substr(0, text.find('\n')));
    locks.address = state.at("address").get<std::string>();
    locks.max_hold_end = BootTime::FromNanos(state.at("max_hold_end_boot_ns").get<int64_t>());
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

bool StateFile::IsInUse() const {
  struct flock lock = WholeFileLock();
  return fcntl(fd_, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

absl::Status StateFile::RequestStop() const { return Append("{\"stop\":true}\n"); }

bool StateFile::IsStopRequested() const { return std::ranges::count(Contents(), '\n') > 1; }

void StateFile::Remove() const { unlink(path_.c_str()); }

absl::Status StateFile::Error(absl::string_view cause) const {
  return Fail(Reason::kInvalidField, "state_file",
              absl::StrCat("cannot use the state file '", path_, "': ", cause));
}

absl::Status StateFile::Append(const std::string& line) const {
  const ssize_t written = write(fd_, line.data(), line.size());
  if (written == std::ssize(line)) return absl::OkStatus();
  return Error(strerror(written < 0 ? errno : ENOSPC));
}

std::string StateFile::Contents() const {
  std::string text(std::clamp<off_t>(lseek(fd_, 0, SEEK_END), 0, kMaxStateBytes), '\0');
  text.resize(std::max<ssize_t>(pread(fd_, text.data(), text.size(), 0), 0));
  return text;
}

}  // namespace holdfast::cli
