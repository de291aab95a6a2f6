// SPDX-License-Identifier: Apache-2.0
#include "tests/support/etcd_cluster.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/wait.h>

#include <array>
#include <cstdio>
#include <filesystem>
#include <functional>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "src/base/clock.h"
#include "tests/support/redis_server.h"

extern char** environ;

namespace holdfast::testing {
namespace {

constexpr absl::Duration kEtcdTimeout = absl::Seconds(30);

bool WaitUntil(const std::function<bool()>& done) {
  const MachineClock clock;
  const BootTime limit = clock.Now() + kEtcdTimeout;
  while (!done()) {
    if (clock.Now() > limit) return false;
    poll(nullptr, 0, 10);
  }
  return true;
}

std::string Local(int port) { return absl::StrCat("127.0.0.1:", port); }

}  // namespace

std::unique_ptr<EtcdCluster> EtcdCluster::Start(size_t members, std::vector<std::string> options) {
  std::string folder = absl::StrCat(getenv("TMPDIR") != nullptr ? getenv("TMPDIR") : "/tmp",
                                    "/holdfast-etcd-XXXXXX");
  if (mkdtemp(folder.data()) == nullptr) return nullptr;
  std::unique_ptr<EtcdCluster> cluster(new EtcdCluster);
  cluster->folder_ = std::move(folder);
  cluster->options_ = std::move(options);
  cluster->members_.resize(members);
  for (Member& member : cluster->members_) {
    member.client_port = FreePort();
    member.peer_port = FreePort();
  }
  for (size_t i = 0; i < members; ++i) {
    if (!cluster->Spawn(i)) return nullptr;
  }
  return WaitUntil([&] { return cluster->IsWhole(); }) ? std::move(cluster) : nullptr;
}

EtcdCluster::~EtcdCluster() {
  for (size_t i = 0; i < members_.size(); ++i) Kill(i);
  std::error_code ignored;
  std::filesystem::remove_all(folder_, ignored);
}

bool EtcdCluster::Spawn(size_t number) {
  Member& member = members_[number];
  std::vector<std::string> all;
  for (size_t i = 0; i < members_.size(); ++i) {
    all.push_back(absl::StrCat("m", i, "=http://", Local(members_[i].peer_port)));
  }
  const std::string client = absl::StrCat("http://", Local(member.client_port));
  const std::string peer = absl::StrCat("http://", Local(member.peer_port));
  const std::string name = absl::StrCat("m", number);
  // Killed processes leave what they have written to the system, so nothing needs to reach the
  // disk.
  std::vector<std::string> args = {
      "etcd",
      absl::StrCat("--name=", name),
      absl::StrCat("--data-dir=", folder_, "/", name),
      absl::StrCat("--listen-client-urls=", client),
      absl::StrCat("--advertise-client-urls=", client),
      absl::StrCat("--listen-peer-urls=", peer),
      absl::StrCat("--initial-advertise-peer-urls=", peer),
      absl::StrCat("--initial-cluster=", absl::StrJoin(all, ",")),
      "--unsafe-no-fsync",
  };
  args.insert(args.end(), options_.begin(), options_.end());
  std::vector<char*> argv;
  for (std::string& arg : args) argv.push_back(arg.data());
  argv.push_back(nullptr);
  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  const std::string log = absl::StrCat(folder_, "/", name, ".log");
  posix_spawn_file_actions_addopen(&files, 1, log.c_str(), O_WRONLY | O_CREAT | O_APPEND, 0600);
  posix_spawn_file_actions_adddup2(&files, 1, 2);
  const int error = posix_spawnp(&member.pid, "etcd", &files, nullptr, argv.data(), environ);
  posix_spawn_file_actions_destroy(&files);
  if (error != 0) member.pid = -1;
  return error == 0;
}

bool EtcdCluster::Launch(size_t member) {
  return Spawn(member) && WaitUntil([&] { return IsHealthy(member); });
}

void EtcdCluster::Kill(size_t number) {
  Member& member = members_[number];
  if (member.pid <= 0) return;
  kill(member.pid, SIGKILL);
  waitpid(member.pid, nullptr, 0);
  member.pid = -1;
}

void EtcdCluster::Stop(size_t member) const { kill(members_[member].pid, SIGSTOP); }
void EtcdCluster::Continue(size_t member) const { kill(members_[member].pid, SIGCONT); }

std::string EtcdCluster::Control(size_t member, const std::vector<std::string>& arguments) const {
  std::string command =
      absl::StrCat("ETCDCTL_API=3 etcdctl --dial-timeout=1s --command-timeout=2s --endpoints=",
                   Local(members_[member].client_port));
  for (const std::string& argument : arguments) absl::StrAppend(&command, " '", argument, "'");
  FILE* const output = popen(absl::StrCat(command, " 2>&1").c_str(), "r");
  if (output == nullptr) return "";
  std::string text;
  std::array<char, 4096> part;
  while (const size_t size = fread(part.data(), 1, part.size(), output)) {
    text.append(part.data(), size);
  }
  pclose(output);
  return text;
}

size_t EtcdCluster::Leader() const {
  for (size_t i = 0; i < members_.size(); ++i) {
    // ENDPOINT, ID, VERSION, DB SIZE, IS LEADER, ...
    if (members_[i].pid > 0 && absl::StrContains(Control(i, {"endpoint", "status"}), "B, true,")) {
      return i;
    }
  }
  return members_.size();
}

bool EtcdCluster::IsHealthy(size_t member) const {
  return absl::StrContains(Control(member, {"endpoint", "health"}), "is healthy");
}

bool EtcdCluster::IsWhole() const {
  for (size_t i = 0; i < members_.size(); ++i) {
    if (members_[i].pid > 0 && !IsHealthy(i)) return false;
  }
  return true;
}

std::string EtcdCluster::url_of(size_t member, const std::string& prefix) const {
  return absl::StrCat("etcd://", Local(members_[member].client_port), "/", prefix);
}

std::string EtcdCluster::url(const std::string& prefix) const {
  const auto place = [](std::string* out, const Member& member) {
    absl::StrAppend(out, Local(member.client_port));
  };
  return absl::StrCat("etcd://", absl::StrJoin(members_, ",", place), "/", prefix);
}

}  // namespace holdfast::testing
