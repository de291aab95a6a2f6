// SPDX-License-Identifier: Apache-2.0
#include "tests/support/etcd_cluster.h"

#include <array>
#include <cstdio>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace holdfast::testing {
namespace {

std::string Local(int port) { return absl::StrCat("127.0.0.1:", port); }

}  // namespace

std::unique_ptr<EtcdCluster> EtcdCluster::Start(size_t members, std::vector<std::string> options) {
  std::unique_ptr<EtcdCluster> cluster(new EtcdCluster(members));
  cluster->options_ = std::move(options);
  for (size_t i = 0; i < members; ++i) {
    if (!cluster->Spawn(i)) return nullptr;
  }
  return PollUntil([&] { return cluster->IsWhole(); }) ? std::move(cluster) : nullptr;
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
      absl::StrCat("--data-dir=", member.process.folder(), "/data"),
      absl::StrCat("--listen-client-urls=", client),
      absl::StrCat("--advertise-client-urls=", client),
      absl::StrCat("--listen-peer-urls=", peer),
      absl::StrCat("--initial-advertise-peer-urls=", peer),
      absl::StrCat("--initial-cluster=", absl::StrJoin(all, ",")),
      "--unsafe-no-fsync",
  };
  args.insert(args.end(), options_.begin(), options_.end());
  return member.process.Start(std::move(args));
}

bool EtcdCluster::Launch(size_t member) {
  return Spawn(member) && PollUntil([&] { return IsHealthy(member); });
}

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
    if (members_[i].process.runs() &&
        absl::StrContains(Control(i, {"endpoint", "status"}), "B, true,")) {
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
    if (members_[i].process.runs() && !IsHealthy(i)) return false;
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
