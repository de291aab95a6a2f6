// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/net/async_socket.h"

#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <csignal>

#include "absl/strings/str_cat.h"
#include "tests/support/sockets.h"

namespace holdfast::redis {
namespace {

class AsyncSocketTest : public ::testing::Test, public AsyncSocket::Listener {
 protected:
  void SetUp() override {
    std::signal(SIGPIPE, SIG_IGN);  // as Connection does
    uv_loop_init(&loop_);
    const std::string path = absl::StrCat(::testing::TempDir(), "async-socket-", getpid());
    const int listener = testing::BindTo(path);
    ASSERT_EQ(listen(listener, 1), 0);
    ASSERT_TRUE(socket_.ConnectUnix(path).ok());
    peer_ = accept(listener, nullptr, nullptr);
    uv_run(&loop_, UV_RUN_ONCE);
    close(listener);
    unlink(path.c_str());
    ASSERT_TRUE(connected_);
  }
  void TearDown() override {
    socket_.Close("");
    uv_run(&loop_, UV_RUN_DEFAULT);
    uv_loop_close(&loop_);
  }
  void OnSocketConnected() override { connected_ = true; }
  void OnSocketClosed(std::string /*why*/, bool /*by_us*/) override { connected_ = false; }

  uv_loop_t loop_;
  AsyncSocket socket_{&loop_, nullptr, this};
  int peer_ = -1;
  bool connected_ = false;
};

// Callers flush while they dispatch requests, and a disconnect would reset the state they use.
TEST_F(AsyncSocketTest, AFailedWriteIsReportedFromTheLoop) {
  close(peer_);
  int lost = 0;
  const auto on_reply = [](redisAsyncContext* /*context*/, void* reply, void* count) {
    if (reply == nullptr) ++*static_cast<int*>(count);
  };
  for (int i = 0; i < 2; ++i) {
    ASSERT_TRUE(socket_.Append("*1\r\n$4\r\nPING\r\n", on_reply, &lost));
    socket_.Flush();
    ASSERT_TRUE(connected_);
    EXPECT_EQ(lost, 0);
  }
  uv_run(&loop_, UV_RUN_ONCE);
  EXPECT_FALSE(connected_);
  EXPECT_EQ(lost, 2);
}

}  // namespace
}  // namespace holdfast::redis
