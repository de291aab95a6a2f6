// SPDX-License-Identifier: Apache-2.0
//
// An etcd of the test's own on loopback: one member, or several that agree.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "tests/support/server_process.h"
#include "tests/support/sockets.h"

namespace holdfast::testing {

class EtcdCluster {
 public:
  // Null where etcd is not installed or does not come up. `options`: more of its command line.
  static std::unique_ptr<EtcdCluster> Start(size_t members = 1,
                                            std::vector<std::string> options = {});

  // etcd://127.0.0.1:PORT,.../PREFIX of all members, or of one.
  std::string url(const std::string& prefix) const;
  std::string url_of(size_t member, const std::string& prefix) const;
  int port(size_t member) const { return members_[member].client_port; }
  size_t size() const { return members_.size(); }

  void Kill(size_t member) { members_[member].process.Kill(); }
  bool Launch(size_t member);  // again, with its data; answers once it runs
  void Stop(size_t member) const { members_[member].process.Signal(SIGSTOP); }
  void Continue(size_t member) const { members_[member].process.Signal(SIGCONT); }

  // What etcdctl prints when it asks that member, whatever its exit status.
  std::string Control(size_t member, const std::vector<std::string>& arguments) const;
  // The one that leads, as one of those that answer says; size() where none knows.
  size_t Leader() const;
  // Whether every member that runs answers.
  bool IsWhole() const;

 private:
  struct Member {
    int client_port = FreePort();
    int peer_port = FreePort();
    ServerProcess process;
  };
  explicit EtcdCluster(size_t members) : members_(members) {}
  bool Spawn(size_t member);
  bool IsHealthy(size_t member) const;

  std::vector<std::string> options_;
  std::vector<Member> members_;
};

}  // namespace holdfast::testing
