// SPDX-License-Identifier: Apache-2.0
#include "tests/support/postgres_server.h"

#include <pwd.h>
#include <stdlib.h>
#include <unistd.h>

#include <filesystem>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace holdfast::testing {
namespace {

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

std::vector<std::string> PostgresCommand(std::vector<std::string> arguments) {
  arguments[0] = PostgresPrograms() / arguments[0];
  arguments.insert(arguments.begin(), {"setpriv", "--pdeathsig=QUIT"});
  // PostgreSQL refuses to run as root.
  if (geteuid() == 0) {
    arguments.insert(arguments.begin() + 1,
                     {"--reuid=nobody", "--regid=nogroup", "--clear-groups"});
  }
  return arguments;
}

std::string PostgresUrlAt(absl::string_view port) {
  return absl::StrCat("postgresql://holdfast@127.0.0.1:", port, "/postgres");
}

}  // namespace

std::unique_ptr<PostgresServer> PostgresServer::Start() {
  std::unique_ptr<PostgresServer> server(new PostgresServer);
  const passwd* const nobody = getpwnam("nobody");
  if (geteuid() == 0 &&
      chown(server->process_.folder().c_str(), nobody->pw_uid, nobody->pw_gid) != 0) {
    return nullptr;
  }
  const bool made = server->process_.RunTool(PostgresCommand(
      {"initdb", "--no-sync", "--auth=trust", "--username=holdfast", "--locale=C", "data"}));
  return made && server->Launch() ? std::move(server) : nullptr;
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

// A killed process leaves its writes with the kernel, so nothing needs to reach the disk.
bool PostgresServer::Launch() {
  const std::string port = absl::StrCat("--port=", port_);
  const auto ready = [&] {
    return process_.RunTool(
        PostgresCommand({"pg_isready", "--host=127.0.0.1", port, "--username=holdfast"}));
  };
  return process_.Start(
             PostgresCommand({"postgres", "-D", "data", port, "--listen_addresses=127.0.0.1",
                              "--unix_socket_directories=", "--fsync=off"})) &&
         PollUntil(ready, kTestTimeout, 20);
}

}  // namespace holdfast::testing
