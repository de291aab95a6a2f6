// SPDX-License-Identifier: Apache-2.0
#include "server/net/listen_socket.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cstdlib>
#include <fstream>

namespace holdfast::server {
namespace {

using ::testing::HasSubstr;
using ::testing::StartsWith;

class UnixSocketTest : public ::testing::Test {
 protected:
  UnixSocketTest() : folder_(::testing::TempDir() + "hf_XXXXXX") { (void)mkdtemp(folder_.data()); }
  ~UnixSocketTest() override {
    unlink(path().c_str());
    rmdir(folder_.c_str());
  }
  std::string path() const { return folder_ + "/s"; }
  // A listening socket at path(); closing it leaves the file.
  int Listen() {
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    path().copy(address.sun_path, sizeof(address.sun_path) - 1);
    const int fd = socket(AF_UNIX, SOCK_STREAM, 0);
    EXPECT_EQ(bind(fd, reinterpret_cast<sockaddr*>(&address), sizeof(address)), 0);
    EXPECT_EQ(listen(fd, 1), 0);
    return fd;
  }

  std::string folder_;
};

TEST_F(UnixSocketTest, AFreePathIsFine) { EXPECT_TRUE(PrepareUnixSocket(path()).ok()); }

TEST_F(UnixSocketTest, AStaleSocketIsRemovedAndALiveOneIsNot) {
  const int fd = Listen();
  EXPECT_THAT(std::string(PrepareUnixSocket(path()).message()),
              HasSubstr("another process is listening"));
  EXPECT_EQ(access(path().c_str(), F_OK), 0);
  close(fd);
  EXPECT_TRUE(PrepareUnixSocket(path()).ok());
  EXPECT_NE(access(path().c_str(), F_OK), 0);
}

TEST_F(UnixSocketTest, WhatIsNoSocketIsNotTouched) {
  std::ofstream(path()) << "data";
  EXPECT_THAT(std::string(PrepareUnixSocket(path()).message()), HasSubstr("not a socket"));
  EXPECT_EQ(access(path().c_str(), F_OK), 0);
}

TEST_F(UnixSocketTest, AMissingFolderIsNamed) {
  EXPECT_THAT(std::string(PrepareUnixSocket(folder_ + "/none/s").message()),
              HasSubstr(folder_ + "/none"));
}

TEST_F(UnixSocketTest, APathThatIsTooLongSaysSo) {
  EXPECT_THAT(std::string(PrepareUnixSocket("/" + std::string(200, 'x')).message()),
              HasSubstr("at most 107 bytes"));
}

TEST_F(UnixSocketTest, ListensForOwnerAndGroupAndTakesItsFileAlong) {
  {
    const auto socket = ListenSocket::Open("unix://" + path());
    ASSERT_TRUE(socket.ok()) << socket.status();
    EXPECT_EQ(socket->address(), "unix://" + path());
    EXPECT_THAT(std::string(ListenSocket::Open("unix://" + path()).status().message()),
                HasSubstr("another process is listening"));
  }
  EXPECT_NE(access(path().c_str(), F_OK), 0);
}

TEST(ListenSocketTest, SaysWhichPortItChoseAndThatItIsTaken) {
  const auto socket = ListenSocket::Open("127.0.0.1:0");
  ASSERT_TRUE(socket.ok()) << socket.status();
  EXPECT_THAT(socket->address(), StartsWith("127.0.0.1:"));
  EXPECT_EQ(socket->files().size(), 1u);
  EXPECT_EQ(ListenSocket::Open(socket->address()).status().message(),
            "another process is listening on this address");
}

TEST(ListenSocketTest, ANameThatIsUnknownIsAnError) {
  EXPECT_FALSE(ListenSocket::Open("no.such.name.invalid:0").ok());
}

}  // namespace
}  // namespace holdfast::server
