// SPDX-License-Identifier: Apache-2.0
//
// holdfastd. Exit codes as in sysexits.h: 64 wrong options, 69 the store, an address or a TLS file
// cannot be used.
#include <grpcpp/version_info.h>
#include <openssl/crypto.h>
#include <sysexits.h>
#include <unistd.h>

#include <cstdio>
#include <cstring>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/synchronization/mutex.h"
#include "server/access/policy_file.h"
#include "server/config/options.h"
#include "server/config/store_factory.h"
#include "server/daemon.h"
#include "server/process/crash_report.h"
#include "server/process/stdin_watch.h"
#include "server/process/system_files.h"
#include "src/base/grpc_polling.h"
#include "src/base/terminal_text.h"
#include "src/base/version.h"

// How jemalloc is to go about it (jemalloc(3)). What a crowd of clients needed goes back to the
// system soon, on a thread of jemalloc's own: glibc's malloc_trim would keep all others from the
// heap. Two threads do nearly all of the work: more arenas would only keep more memory back. A
// thread keeps as many small pieces at hand as one turn frees and the next one wants, and does
// not look for spare ones several times in a turn.
extern "C" {
extern const char* const malloc_conf;
const char* const malloc_conf =
    "narenas:2,background_thread:true,dirty_decay_ms:1000,muzzy_decay_ms:0,"
    "tcache_nslots_small_max:1024,lg_tcache_nslots_mul:4,tcache_gc_incr_bytes:4194304";
}

namespace {

void Print(std::FILE* to, const std::string& text) {
  std::fputs((to == stderr ? holdfast::EscapeUnicodeControls(text) : text).c_str(), to);
  std::fflush(to);
}

std::vector<std::string> VariableNames() {
  std::vector<std::string> names;
  for (char** variable = environ; *variable != nullptr; ++variable) {
    names.emplace_back(*variable, std::strcspn(*variable, "="));
  }
  return names;
}

int CheckPolicy(const std::string& path) {
  if (path.empty()) {
    Print(stderr, "holdfastd: --check-policy needs --policy=FILE\n");
    return EX_USAGE;
  }
  const auto policy = holdfast::server::PolicyFile(path).Load();
  if (!policy.ok()) {
    Print(stderr, absl::StrCat("holdfastd: ", policy.status().message(), "\n"));
    return EX_USAGE;
  }
  Print(stdout, absl::StrCat("holdfastd: the policy is valid: ", (*policy)->summary(), "\n"));
  return 0;
}

int PrintSchema(const std::string& store) {
  const absl::StatusOr<std::string> schema = holdfast::server::SchemaOfStore(store);
  if (!schema.ok()) {
    Print(stderr, absl::StrCat("holdfastd: ", schema.status().message(), "\n"));
    return EX_USAGE;
  }
  Print(stdout, *schema);
  return 0;
}

}  // namespace

int main(int argc, char** argv) {
  using namespace holdfast::server;
  // As Debian builds it, Abseil looks for deadlocks at each lock that gRPC takes.
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
  ReportCrashes();
  UseSystemFiles();
  // gRPC's threads can outlive main, and still use OpenSSL.
  OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr);
  holdfast::ReadGrpcOnWaitingThreads(GRPC_CPP_VERSION_MINOR);
  const std::vector<std::string> arguments(argv + 1, argv + argc);
  const auto load = [&arguments] { return LoadOptions(arguments, ProcessEnvironment); };
  const absl::StatusOr<Options> options = load();
  if (!options.ok()) {
    Print(stderr, absl::StrCat("holdfastd: ", options.status().message(), "\n"));
    return EX_USAGE;
  }
  for (const std::string& wrong : MisspeltVariables(VariableNames())) {
    Print(stderr, absl::StrCat("holdfastd: warning: ", wrong, "\n"));
  }
  if (options->help) {
    Print(stdout, HelpText());
  } else if (options->version) {
    Print(stdout, absl::StrCat("holdfastd ", holdfast::VersionAndCommit(), "\n"));
  } else if (options->print_config) {
    Print(stdout, PrintConfig(*options));
  } else if (options->print_schema) {
    return PrintSchema(options->store);
  } else if (options->check_config && !options->check_store) {
    const absl::Status valid = CheckConfig(*options);
    Print(valid.ok() ? stdout : stderr,
          absl::StrCat("holdfastd: ", valid.ok() ? "the configuration is valid" : valid.message(),
                       "\n"));
    return valid.ok() ? 0 : EX_USAGE;
  } else if (options->check_policy) {
    return CheckPolicy(options->policy);
  } else {
    if (options->exit_on_stdin_close) ExitOnStdinClose();
    return RunDaemon(*options, argv[0], load);
  }
  return 0;
}
