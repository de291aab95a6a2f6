// SPDX-License-Identifier: Apache-2.0
#include "server/net/client_socket.h"

#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/time.h>
#include <unistd.h>

#include <cerrno>
#include <string>

#include "absl/strings/str_cat.h"

namespace holdfast::server {
namespace {

// Both ends of a connection over loopback; the daemon's end is watched.
class ClientSocketTest : public ::testing::Test {
 protected:
  ClientSocketTest() {
    const int listener = socket(AF_INET, SOCK_STREAM, 0);
    sockaddr_in address = {};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof(address);
    auto* const any = reinterpret_cast<sockaddr*>(&address);
    EXPECT_EQ(bind(listener, any, size), 0);
    EXPECT_EQ(listen(listener, 1), 0);
    getsockname(listener, any, &size);
    client_ = socket(AF_INET, SOCK_STREAM, 0);
    EXPECT_EQ(connect(client_, any, size), 0);
    daemon_ = accept(listener, nullptr, nullptr);
    close(listener);
    const timeval patience = {.tv_sec = 10, .tv_usec = 0};
    setsockopt(client_, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
    getsockname(client_, any, &size);
    peer_ = absl::StrCat("ipv4:127.0.0.1:", ntohs(address.sin_port));
    sockets_.Add(daemon_);
  }
  ~ClientSocketTest() override {
    close(client_);
    close(daemon_);
  }

  void SetUp() override {
    uint64_t cookie = 0;
    socklen_t size = sizeof(cookie);
    if (getsockopt(daemon_, SOL_SOCKET, SO_COOKIE, &cookie, &size) != 0 && errno == EINVAL) {
      GTEST_SKIP() << "qemu lacks SO_COOKIE and TCP_INFO";
    }
  }

  // `answering`: the client hears that it may go on, as it does of its requests. False: the
  // connection was closed.
  bool Send(size_t bytes, bool answering = true) {
    const std::string text(size_t{64} << 10, 'x');
    std::string read(text.size(), 0);
    for (size_t sent = 0; sent < bytes; sent += text.size()) {
      if (send(client_, text.data(), text.size(), MSG_NOSIGNAL) < 0) return false;
      for (size_t got = 0; got < text.size();) {
        const ssize_t part = recv(daemon_, read.data(), text.size() - got, 0);
        if (part <= 0) return false;
        got += static_cast<size_t>(part);
      }
      char word = 0;
      if (answering &&
          (send(daemon_, &word, 1, MSG_NOSIGNAL) < 0 || recv(client_, &word, 1, 0) <= 0)) {
        return false;
      }
    }
    return true;
  }
  bool WaitForTheEnd() {
    char byte = 0;
    ssize_t got = 1;
    while (got > 0) got = recv(client_, &byte, 1, 0);
    return got == 0 || errno != EAGAIN;
  }

  ClientSockets sockets_{CancelBounds{100, 10}};
  int client_ = -1;
  int daemon_ = -1;
  std::string peer_;
};

TEST_F(ClientSocketTest, WhoSendsVeryMuchThatIsNoRequestIsCutOff) {
  Send(kMaxUnfinishedBytes + (size_t{1} << 20));
  EXPECT_TRUE(WaitForTheEnd());
}

TEST_F(ClientSocketTest, WhoSendsMuchOfWhichNothingComesIsCutOffSooner) {
  Send(kMaxUnansweredBytes + (size_t{1} << 20), /*answering=*/false);
  EXPECT_TRUE(WaitForTheEnd());
}

TEST_F(ClientSocketTest, WhoseRequestsAreCompleteMaySendAsMuchAsHeLikes) {
  const auto socket = sockets_.Find(peer_);
  ASSERT_NE(socket, nullptr);
  constexpr size_t kRequest = size_t{8} << 20;
  for (size_t sent = 0; sent < 3 * kMaxUnfinishedBytes; sent += kRequest) {
    ASSERT_TRUE(Send(kRequest));
    socket->NoteRequest(kRequest);
  }
}

TEST_F(ClientSocketTest, WhoSaysOfEachShortMessageThatHeHasReadItIsNoAbuser) {
  const CancelBounds bounds{100, 10};
  const auto socket = ClientSocket::Of(daemon_);
  const std::string said(30, 'x');  // that there is room again, and a ping
  std::string heard(said.size(), 0);
  char event = 0;
  for (int i = 0; i < 1000; ++i) {
    ASSERT_EQ(send(daemon_, &event, 1, 0), 1);
    ASSERT_EQ(recv(client_, &event, 1, 0), 1);
    ASSERT_EQ(send(client_, said.data(), said.size(), 0), 30);
    ASSERT_EQ(recv(daemon_, heard.data(), heard.size(), MSG_WAITALL), 30);
  }
  EXPECT_EQ(socket->Look(bounds, 0).unfinished_bytes, 0u);
}

TEST_F(ClientSocketTest, WhoCancelsVeryManyCallsIsCutOff) {
  const auto socket = sockets_.Find(peer_);
  for (int i = 0; i < 1000; ++i) socket->NoteCancelled();
  EXPECT_TRUE(WaitForTheEnd());
}

TEST_F(ClientSocketTest, AsManyCallsAsAreUnderWayMayBeCancelledAtOnce) {
  const CancelBounds bounds{100, 10};
  const auto socket = ClientSocket::Of(daemon_);
  for (int i = 0; i < 100; ++i) socket->NoteCancelled();
  EXPECT_FALSE(socket->Look(bounds, 0).cancels_too_many);
  for (int i = 0; i < 10; ++i) socket->NoteCancelled();
  EXPECT_FALSE(socket->Look(bounds, 1).cancels_too_many);
  socket->NoteCancelled();
  EXPECT_TRUE(socket->Look(bounds, 0).cancels_too_many);
}

TEST_F(ClientSocketTest, WhatIsLeftUnreadIsTimed) {
  const CancelBounds bounds{100, 10};
  const auto socket = ClientSocket::Of(daemon_);
  EXPECT_EQ(socket->Look(bounds, 5).unread_seconds, 0);
  ASSERT_EQ(send(client_, "abc", 3, 0), 3);
  char byte = 0;
  ASSERT_EQ(recv(daemon_, &byte, 1, 0), 1);
  EXPECT_EQ(socket->Look(bounds, 5).unread_seconds, 0) << "some was read";
  EXPECT_EQ(socket->Look(bounds, 5).unread_seconds, 5);
  EXPECT_GT(socket->Look(bounds, 6).unread_seconds, kMaxUnreadSeconds);
  ASSERT_EQ(recv(daemon_, &byte, 1, 0), 1);
  EXPECT_EQ(socket->Look(bounds, 5).unread_seconds, 0);
}

TEST_F(ClientSocketTest, AnothersFileOfTheSameNumberIsLeftAlone) {
  const auto gone = sockets_.Find(peer_);
  int pipe_ends[2] = {};
  ASSERT_EQ(pipe(pipe_ends), 0);
  dup2(pipe_ends[0], daemon_);
  EXPECT_FALSE(gone->Shut());
  close(pipe_ends[0]);
  close(pipe_ends[1]);
}

}  // namespace
}  // namespace holdfast::server
