// SPDX-License-Identifier: Apache-2.0
#include "client/cli/process/child.h"

#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "client/cli/common/exit_codes.h"

namespace holdfast::cli {
namespace {

constexpr const char* kNoPath = "/bin:/usr/bin";  // where exec looks then

std::vector<char*> Pointers(const std::vector<std::string>& strings) {
  std::vector<char*> pointers;
  pointers.reserve(strings.size() + 1);
  for (const std::string& text : strings) pointers.push_back(const_cast<char*>(text.c_str()));
  pointers.push_back(nullptr);
  return pointers;
}

}  // namespace

Child::Child(ChildOptions options)
    : options_(std::move(options)),
      argv_(Pointers(options_.command)),
      envp_(Pointers(options_.environment)) {}

int Child::Exec(pid_t parent, int gate_fd) const {
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  char byte = 0;
  if (getppid() != parent || read(gate_fd, &byte, 1) != 1) _exit(kExitCannotRun);
  if (!options_.dies_with_parent) prctl(PR_SET_PDEATHSIG, 0);
  options_.signals->Restore();
  execvpe(argv_[0], argv_.data(), envp_.data());
  return errno;
}

int WhyNotThere(const std::string& program) {
  const char* const path = getenv("PATH");
  std::vector<std::string> places = {program};
  if (!absl::StrContains(program, '/')) {
    places.clear();
    for (const absl::string_view folder : absl::StrSplit(path == nullptr ? kNoPath : path, ':')) {
      places.push_back(absl::StrCat(folder.empty() ? "." : folder, "/", program));
    }
  }
  int why = ENOENT;
  for (const std::string& place : places) {
    if (access(place.c_str(), X_OK) == 0) return 0;
    if (errno != ENOENT && errno != ENOTDIR) why = EACCES;
  }
  return why;
}

int ExitCodeOf(int status) {
  return WIFSIGNALED(status) ? kExitSignalBase + WTERMSIG(status) : WEXITSTATUS(status);
}

}  // namespace holdfast::cli
