// SPDX-License-Identifier: Apache-2.0
#include "server/net/unix_peers.h"

#include <grpcpp/create_channel_posix.h>
#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/server_builder.h>
#include <grpcpp/server_posix.h>
#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <future>

#include "holdfast/v1/lock.grpc.pb.h"
#include "server/net/known_socket.h"

namespace holdfast::server {
namespace {

// Finishes every call at once, except a session, which the test finishes.
class KeepsASession final : public grpc::CallbackGenericService,
                            public grpc::ServerGenericBidiReactor {
 public:
  grpc::ServerGenericBidiReactor* CreateReactor(
      grpc::GenericCallbackServerContext* context) override {
    if (!context->method().ends_with("/Session"))
      return CallbackGenericService::CreateReactor(context);
    peer.set_value(context->peer());
    return this;
  }
  void OnCancel() override { cancelled.set_value(); }
  void OnDone() override {}

  std::promise<std::string> peer;
  std::promise<void> cancelled;
};

std::array<int, 2> NewSocketPair() {
  std::array<int, 2> ends = {-1, -1};
  EXPECT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends.data()), 0);
  return ends;
}

// If a gRPC release closed the descriptor earlier, a call could get the next client's identity.
TEST(UnixPeersTest, ACallKeepsItsDescriptorAfterItsClientHasGone) {
  KeepsASession service;
  grpc::ServerBuilder builder;
  builder.RegisterCallbackGenericService(&service);
  const std::unique_ptr<grpc::Server> server = builder.BuildAndStart();
  UnixPeers peers;
  const auto connect = [&](const std::array<int, 2>& ends) {
    EXPECT_TRUE(
        peers.Add(ends[0], {}, [&] { grpc::AddInsecureChannelFromFd(server.get(), ends[0]); }));
    return v1::LockService::NewStub(grpc::CreateInsecureChannelFromFd("test", ends[1]));
  };
  const std::array<int, 2> ends = NewSocketPair();
  const KnownSocket accepted(ends[0]);
  const auto stub = connect(ends);
  grpc::ClientContext context;
  const auto stream = stub->Session(&context);
  const std::string peer = service.peer.get_future().get();
  const UnixPeers::Accepted before = peers.Find(peer).value_or(UnixPeers::Accepted());
  EXPECT_EQ(before.peer.pid, getpid());
  EXPECT_EQ(before.peer.uid, geteuid());

  shutdown(ends[1], SHUT_RDWR);
  service.cancelled.get_future().wait();
  stream->Finish();
  // Round trips of other clients give gRPC the time to close what it wants to.
  for (int i = 0; i < 10; ++i) {
    grpc::ClientContext other;
    v1::InspectResponse response;
    connect(NewSocketPair())->Inspect(&other, {}, &response);
  }
  EXPECT_TRUE(accepted.IfThere([](int /*copy*/) { return true; }));
  EXPECT_EQ(peers.Find(peer).value_or(UnixPeers::Accepted()).serial, before.serial);
  service.Finish(grpc::Status::CANCELLED);
  server->Shutdown();
}

}  // namespace
}  // namespace holdfast::server
