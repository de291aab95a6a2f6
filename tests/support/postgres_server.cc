// SPDX-License-Identifier: Apache-2.0
#include "tests/support/postgres_server.h"

#include <fcntl.h>
#include <poll.h>
#include <pwd.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include <filesystem>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "src/base/clock.h"
#include "tests/support/redis_server.h"

namespace holdfast::testing {
namespace {

constexpr absl::Duration kPostgresTimeout = absl::Seconds(60);

std::filesystem::path PostgresPrograms() {
  for (const absl::string_view folder :
       absl::StrSplit(absl::NullSafeStringView(getenv("PATH")), ':')) {
    const std::string server = absl::StrCat(folder, "/postgres");
    if (std::filesystem::exists(server)) return std::filesystem::canonical(server).parent_path();
  }
  std::filesystem::path newest;
  std::error_code none;
  for (const auto& version : std::filesystem::directory_iterator("/usr/lib/postgresql", none)) {
    const std::filesystem::path programs = version.path() / "bin";
    if (std::filesystem::exists(programs / "postgres")) newest = std::max(newest, programs);
  }
  return newest;
}

std::string PostgresUrlAt(absl::string_view port) {
  return absl::StrCat("postgresql://holdfast@127.0.0.1:", port, "/postgres");
}

}  // namespace

std::unique_ptr<PostgresServer> PostgresServer::Start() {
  std::unique_ptr<PostgresServer> server(new PostgresServer);
  server->folder_ = "/tmp/holdfast-postgres-XXXXXX";  // TMPDIR may be closed to other users
  if (mkdtemp(server->folder_.data()) == nullptr) return nullptr;
  const passwd* const nobody = getpwnam("nobody");
  if (geteuid() == 0 && chown(server->folder_.c_str(), nobody->pw_uid, nobody->pw_gid) != 0) {
    return nullptr;
  }
  server->port_ = FreePort();
  const bool made = server->Run({"initdb", "--no-sync", "--auth=trust", "--username=holdfast",
                                 "--locale=C", server->folder_ + "/data"});
  return made && server->Launch() ? std::move(server) : nullptr;
}

PostgresServer::~PostgresServer() {
  Crash();
  std::error_code ignored;
  std::filesystem::remove_all(folder_, ignored);
}

std::string PostgresServer::NewSharedUrl() {
  static const char* const given_port = getenv("HOLDFAST_TEST_POSTGRES_PORT");
  static const std::unique_ptr<PostgresServer> server = given_port == nullptr ? Start() : nullptr;
  static int schemas = 0;
  if (given_port == nullptr && server == nullptr) return "";
  return absl::StrCat(server != nullptr ? server->url() : PostgresUrlAt(given_port), "?schema=test",
                      getpid(), "_", ++schemas);
}

std::string PostgresServer::url(int port) const {
  return PostgresUrlAt(absl::StrCat(port == 0 ? port_ : port));
}

void PostgresServer::Crash() {
  if (pid_ <= 0) return;
  kill(pid_, SIGQUIT);
  waitpid(pid_, nullptr, 0);
  pid_ = -1;
}

// A killed process leaves its writes with the kernel, so nothing needs to reach the disk.
bool PostgresServer::Launch() {
  const std::string port = absl::StrCat("--port=", port_);
  pid_ = Spawn({"postgres", "-D", folder_ + "/data", port, "--listen_addresses=127.0.0.1",
                "--unix_socket_directories=", "--fsync=off"});
  const MachineClock clock;
  const BootTime limit = clock.Now() + kPostgresTimeout;
  while (!Run({"pg_isready", "--host=127.0.0.1", port, "--username=holdfast"})) {
    if (pid_ < 0 || clock.Now() > limit) return false;
    poll(nullptr, 0, 20);
  }
  return true;
}

pid_t PostgresServer::Spawn(std::vector<std::string> arguments) const {
  arguments[0] = PostgresPrograms() / arguments[0];
  arguments.insert(arguments.begin(), {"setpriv", "--pdeathsig=QUIT"});
  // PostgreSQL refuses to run as root.
  if (geteuid() == 0) {
    arguments.insert(arguments.begin() + 1,
                     {"--reuid=nobody", "--regid=nogroup", "--clear-groups"});
  }
  std::vector<char*> argv;
  argv.reserve(arguments.size() + 1);
  for (std::string& argument : arguments) argv.push_back(argument.data());
  argv.push_back(nullptr);
  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  const std::string log = folder_ + "/log";
  posix_spawn_file_actions_addopen(&files, 1, log.c_str(), O_WRONLY | O_CREAT | O_APPEND, 0600);
  posix_spawn_file_actions_adddup2(&files, 1, 2);
  posix_spawn_file_actions_addchdir_np(&files, folder_.c_str());
  pid_t pid = -1;
  const int error = posix_spawnp(&pid, "setpriv", &files, nullptr, argv.data(), environ);
  posix_spawn_file_actions_destroy(&files);
  return error == 0 ? pid : -1;
}

bool PostgresServer::Run(std::vector<std::string> arguments) const {
  const pid_t pid = Spawn(std::move(arguments));
  int status = 1;
  return pid > 0 && waitpid(pid, &status, 0) == pid && status == 0;
}

}  // namespace holdfast::testing
