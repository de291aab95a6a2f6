// SPDX-License-Identifier: Apache-2.0
//
// The end-to-end tests of access show that gRPC reports these names.
#include "server/net/unix_peers.h"

#include <gtest/gtest.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <array>
#include <string>

namespace holdfast::server {
namespace {

class UnixPeersTest : public ::testing::Test {
 protected:
  void SetUp() override { ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, ends_.data()), 0); }
  void TearDown() override {
    for (const int end : ends_) close(end);
  }

  std::string PeerName() const {
    sockaddr_un address = {};
    socklen_t size = sizeof address;
    EXPECT_EQ(getpeername(ends_[0], reinterpret_cast<sockaddr*>(&address), &size), 0);
    return std::string("unix:") + address.sun_path;
  }

  // Returns the name that gRPC would give the connection.
  std::string Accept() {
    std::string name;
    EXPECT_TRUE(peers_.Add(ends_[0], {}, [&] { name = PeerName(); }));
    return name;
  }

  std::array<int, 2> ends_ = {-1, -1};
  UnixPeers peers_;
};

TEST_F(UnixPeersTest, TheNameLeadsToTheClientsProcess) {
  const UnixPeers::Accepted accepted = peers_.Find(Accept()).value_or(UnixPeers::Accepted());
  EXPECT_EQ(accepted.peer.pid, getpid());
  EXPECT_EQ(accepted.peer.uid, geteuid());
  EXPECT_EQ(PeerName(), "unix:");
}

TEST_F(UnixPeersTest, ALateCallDoesNotGetTheIdentityOfTheDescriptorsNextClient) {
  const std::string first = Accept();
  const std::string second = Accept();
  EXPECT_FALSE(peers_.Find(first).has_value());
  EXPECT_TRUE(peers_.Find(second).has_value());
}

TEST_F(UnixPeersTest, AConnectionThatGrpcDidNotNameIsAnonymous) {
  const std::string first = Accept();
  ASSERT_TRUE(first.ends_with("-1"));
  EXPECT_TRUE(peers_.Add(ends_[0], {}, [] {}));
  EXPECT_FALSE(peers_.Find(first.substr(0, first.size() - 1) + "2").has_value());
}

}  // namespace
}  // namespace holdfast::server
