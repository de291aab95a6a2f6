// SPDX-License-Identifier: Apache-2.0
//
// ZooKeeper servers of the test's own, on loopback: one alone, or three that elect a leader.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "tests/support/server_process.h"
#include "tests/support/sockets.h"

namespace holdfast::testing {

class ZooKeeperServers {
 public:
  // Null where they do not come up, or are not installed.
  static std::unique_ptr<ZooKeeperServers> Start(size_t servers);

  size_t size() const { return members_.size(); }
  // "127.0.0.1:1234,..." of all.
  std::string addresses() const;
  std::string address(size_t number) const;
  int port(size_t number) const { return members_[number].port; }

  bool runs(size_t number) const { return members_[number].process.runs(); }
  void Kill(size_t number) { members_[number].process.Kill(); }
  bool Launch(size_t number);  // again, with its data
  void Stop(size_t number) const { members_[number].process.Signal(SIGSTOP); }
  void Continue(size_t number) const { members_[number].process.Signal(SIGCONT); }
  // "leader", "follower" or "standalone"; empty: it serves nobody.
  std::string ModeOf(size_t number) const;
  // size() where there is none.
  size_t Leader() const;
  // What it answers to one of ZooKeeper's four letter words.
  std::string Ask(size_t number, const std::string& word) const;
  // Until all that run serve.
  bool WaitUntilServing() const;

 private:
  struct Member {
    int port = FreePort();
    int peer_port = FreePort();
    int election_port = FreePort();
    ServerProcess process;
  };

  explicit ZooKeeperServers(size_t servers) : members_(servers) {}
  void Configure(size_t number) const;

  std::vector<Member> members_;
};

}  // namespace holdfast::testing
