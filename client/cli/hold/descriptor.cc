// SPDX-License-Identifier: Apache-2.0
#include "client/cli/hold/descriptor.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <random>
#include <string>
#include <thread>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "client/cli/process/self.h"
#include "src/base/status.h"

namespace holdfast::cli {
namespace {

constexpr int kCloseCheckIntervalMs = 50;
constexpr char kAnchorName[] = "hf-anchor";

struct flock ByteLock(short type, off_t byte) {
  struct flock lock = {};
  lock.l_type = type;
  lock.l_start = byte;
  lock.l_len = 1;
  return lock;
}

template <typename Visitor>
void VisitFolder(const std::filesystem::path& folder, Visitor visit) {
  std::error_code error;
  for (std::filesystem::directory_iterator it(folder, error), end; it != end; it.increment(error)) {
    visit(it->path());
  }
}

}  // namespace

absl::StatusOr<std::unique_ptr<Descriptor>> Descriptor::Mark(int fd) {
  const auto error = [fd](absl::string_view cause) {
    return Fail(Reason::kInvalidField, "fd", absl::StrCat("cannot use --fd=", fd, ": ", cause));
  };
  const std::string advice = absl::StrCat("; run `exec ", fd, ">/dev/null` first");
  struct stat info = {};
  // One that is closed on exec is this program's own.
  if (fcntl(fd, F_GETFD) != 0 || fstat(fd, &info) != 0) return error("it is not open" + advice);
  if (S_ISFIFO(info.st_mode) || S_ISSOCK(info.st_mode)) return error("it is not a file" + advice);
  const bool can_write = (fcntl(fd, F_GETFL) & O_ACCMODE) != O_RDONLY;
  const std::string path = absl::StrCat("/proc/self/fd/", fd);
  const int reopened = open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOCTTY);
  if (reopened < 0) return error(strerror(errno));
  std::random_device random;
  const off_t byte = std::uniform_int_distribution<off_t>(off_t{1} << 40, off_t{1} << 60)(random);
  const struct flock lock = ByteLock(can_write ? F_WRLCK : F_RDLCK, byte);
  if (fcntl(fd, F_OFD_SETLK, &lock) != 0) return error(strerror(errno));
  return std::unique_ptr<Descriptor>(new Descriptor(reopened, byte));
}

void Descriptor::AwaitClose() const {
  // This waits for a write lock. A descriptor that is only for reading has to be polled.
  const struct flock reader = ByteLock(F_RDLCK, byte_);
  fcntl(reopened_, F_OFD_SETLKW, &reader);
  for (;; poll(nullptr, 0, kCloseCheckIntervalMs)) {
    struct flock other = ByteLock(F_WRLCK, byte_);
    if (fcntl(reopened_, F_OFD_GETLK, &other) == 0 && other.l_type == F_UNLCK) return;
  }
}

void Descriptor::Watch(client::BootTimer* wake) {
  std::thread([this, wake] {
    AwaitClose();
    closed_ = true;
    wake->Wake();
  }).detach();
}

void Descriptor::StartAnchor(std::initializer_list<int> private_fds) {
  signal(SIGCHLD, SIG_DFL);  // so that its pid is not reused before StopAnchor
  anchor_ = fork();
  if (anchor_ != 0) return;
  for (const int fd : private_fds) close(fd);
  BecomeHelper(kAnchorName);
  AwaitClose();
  _exit(0);
}

void Descriptor::StopAnchor() {
  if (anchor_ > 0 && kill(anchor_, SIGKILL) == 0) waitpid(anchor_, nullptr, 0);
  anchor_ = -1;
}

bool Descriptor::IsAnchor(pid_t pid) {
  std::string name;
  std::getline(std::ifstream(absl::StrCat("/proc/", pid, "/comm")), name);
  return name == kAnchorName;
}

bool Descriptor::IsOpenIn(pid_t pid) const {
  const std::string range = absl::StrCat(" ", byte_, " ", byte_);
  bool holds = false;
  VisitFolder(absl::StrCat("/proc/", pid, "/fdinfo"), [&](const std::filesystem::path& path) {
    std::ifstream info(path);
    for (std::string line; std::getline(info, line);) {
      holds |= absl::StartsWith(line, "lock:") && absl::EndsWith(line, range);
    }
  });
  return holds;
}

std::vector<pid_t> Descriptor::Holders() const {
  std::vector<pid_t> holders;
  VisitFolder("/proc", [&](const std::filesystem::path& process) {
    pid_t pid = 0;
    if (!absl::SimpleAtoi(process.filename().string(), &pid) || pid == getpid()) return;
    if (IsOpenIn(pid)) holders.push_back(pid);
  });
  return holders;
}

}  // namespace holdfast::cli
