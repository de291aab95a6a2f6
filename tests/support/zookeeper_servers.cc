// SPDX-License-Identifier: Apache-2.0
#include "tests/support/zookeeper_servers.h"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <fstream>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace holdfast::testing {
namespace {

// As Debian's package zookeeper has them.
constexpr char kServerJar[] = "/usr/share/java/zookeeper.jar";
constexpr char kLogJar[] = "/usr/share/java/slf4j-simple.jar";

// Small and quick to start, and what is idle is cleared away while a test runs.
const std::vector<std::string> kJavaOptions = {"-Xmx96m",
                                               "-Xshare:auto",
                                               "-XX:+UseSerialGC",
                                               "-XX:TieredStopAtLevel=1",
                                               "-Dzookeeper.forceSync=no",
                                               "-Dznode.container.checkIntervalMs=500",
                                               "-Dzookeeper.admin.enableServer=false"};

}  // namespace

std::unique_ptr<ZooKeeperServers> ZooKeeperServers::Start(size_t servers) {
  if (access(kServerJar, R_OK) != 0 || access(kLogJar, R_OK) != 0) return nullptr;
  std::unique_ptr<ZooKeeperServers> all(new ZooKeeperServers(servers));
  for (size_t i = 0; i < servers; ++i) {
    all->Configure(i);
    if (!all->Launch(i)) return nullptr;
  }
  return all->WaitUntilServing() ? std::move(all) : nullptr;
}

void ZooKeeperServers::Configure(size_t number) const {
  const Member& member = members_[number];
  std::ofstream(member.process.folder() + "/myid") << number + 1;
  std::ofstream config(member.process.folder() + "/zoo.cfg");
  // By default, a session gets at most 20 ticks, whatever timeout its client asks for.
  config << "tickTime=200\ninitLimit=50\nsyncLimit=10\nmaxClientCnxns=0\n"
         << "maxSessionTimeout=" << absl::ToInt64Milliseconds(kTestTimeout) << "\n"
         << "4lw.commands.whitelist=*\nclientPortAddress=127.0.0.1\n"
         << "clientPort=" << member.port << "\ndataDir=" << member.process.folder() << "\n";
  if (members_.size() == 1) return;
  for (size_t i = 0; i < members_.size(); ++i) {
    config << "server." << i + 1 << "=127.0.0.1:" << members_[i].peer_port << ":"
           << members_[i].election_port << "\n";
  }
}

bool ZooKeeperServers::Launch(size_t number) {
  ServerProcess& process = members_[number].process;
  std::vector<std::string> args = {"java", "-cp", absl::StrCat(kServerJar, ":", kLogJar)};
  args.insert(args.end(), kJavaOptions.begin(), kJavaOptions.end());
  args.insert(args.end(),
              {"org.apache.zookeeper.server.quorum.QuorumPeerMain", process.folder() + "/zoo.cfg"});
  return process.Start(std::move(args));
}

std::string ZooKeeperServers::address(size_t number) const {
  return absl::StrCat("127.0.0.1:", members_[number].port);
}

std::string ZooKeeperServers::addresses() const {
  std::string all;
  for (size_t i = 0; i < members_.size(); ++i) {
    absl::StrAppend(&all, i == 0 ? "" : ",", address(i));
  }
  return all;
}

std::string ZooKeeperServers::Ask(size_t number, const std::string& word) const {
  const int fd = ConnectTo(port(number));
  std::string answer;
  if (send(fd, word.data(), word.size(), MSG_NOSIGNAL) > 0) {
    char chunk[4096];
    pollfd ready = {fd, POLLIN, 0};
    while (poll(&ready, 1, 1'000) == 1) {
      const ssize_t n = read(fd, chunk, sizeof chunk);
      if (n <= 0) break;
      answer.append(chunk, static_cast<size_t>(n));
    }
  }
  close(fd);
  return answer;
}

std::string ZooKeeperServers::ModeOf(size_t number) const {
  const std::string answer = Ask(number, "srvr");
  for (const char* mode : {"leader", "follower", "standalone"}) {
    if (absl::StrContains(answer, absl::StrCat("Mode: ", mode))) return mode;
  }
  return "";
}

size_t ZooKeeperServers::Leader() const {
  size_t number = 0;
  while (number < size() && (!runs(number) || ModeOf(number) != "leader")) ++number;
  return number;
}

bool ZooKeeperServers::WaitUntilServing() const {
  size_t next = 0;
  const auto all_serve = [&] {
    while (next < size() && (!runs(next) || !ModeOf(next).empty())) ++next;
    return next == size();
  };
  return PollUntil(all_serve, kTestTimeout, 20);
}

}  // namespace holdfast::testing
