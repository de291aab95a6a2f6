// SPDX-License-Identifier: Apache-2.0
#include "server/grpc/connections.h"

#include <grpcpp/create_channel.h>
#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/server_builder.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <cstdlib>
#include <mutex>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "holdfast/v1/lock.grpc.pb.h"

namespace holdfast::server {
namespace {

class Ended final : public grpc::ServerGenericBidiReactor {
 public:
  Ended() { Finish(grpc::Status::OK); }
  void OnDone() override { delete this; }
};

// Notes the connection of each call.
class IdleService final : public grpc::CallbackGenericService {
 public:
  grpc::ServerGenericBidiReactor* CreateReactor(
      grpc::GenericCallbackServerContext* context) override {
    const std::lock_guard<std::mutex> lock(mutex_);
    seen_.push_back(connections_.Of(*context));
    peers_.push_back(context->peer());
    return new Ended;
  }
  std::vector<std::shared_ptr<Connection>> seen() {
    const std::lock_guard<std::mutex> lock(mutex_);
    return seen_;
  }
  std::vector<std::string> peers() {
    const std::lock_guard<std::mutex> lock(mutex_);
    return peers_;
  }

 private:
  BulkThread bulk_;
  Connections connections_{1, {}, &bulk_};
  std::mutex mutex_;
  std::vector<std::shared_ptr<Connection>> seen_;
  std::vector<std::string> peers_;
};

class Client {
 public:
  explicit Client(const std::string& address) {
    grpc::ChannelArguments arguments;
    arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
    stub_ = v1::LockService::NewStub(
        grpc::CreateCustomChannel(address, grpc::InsecureChannelCredentials(), arguments));
  }
  void Call() {
    grpc::ClientContext context;
    v1::InspectResponse response;
    stub_->Inspect(&context, {}, &response);
  }

 private:
  std::unique_ptr<v1::LockService::Stub> stub_;
};

// Over a Unix socket all clients have the same address.
TEST(ConnectionsTest, CallsShareThatOfTheirConnectionAndNoOther) {
  std::string folder = ::testing::TempDir() + "hf_XXXXXX";
  ASSERT_NE(mkdtemp(folder.data()), nullptr);
  const std::string address = "unix:" + folder + "/s";
  IdleService service;
  grpc::ServerBuilder builder;
  builder.AddListeningPort(address, grpc::InsecureServerCredentials());
  builder.RegisterCallbackGenericService(&service);
  const auto server = builder.BuildAndStart();

  Client one(address);
  Client other(address);
  one.Call();
  other.Call();
  one.Call();
  const auto seen = service.seen();
  ASSERT_EQ(seen.size(), 3u);
  EXPECT_EQ(seen[0], seen[2]);
  EXPECT_NE(seen[0], seen[1]);
  EXPECT_NE(seen[0]->lane, seen[1]->lane);
  server->Shutdown();
  rmdir(folder.c_str());
}

// A connection that is to be closed is found by what gRPC calls its other end.
TEST(ConnectionsTest, TheSocketOfACallIsFound) {
  for (const char* address : {"127.0.0.1:0", "[::1]:0"}) {
    IdleService service;
    grpc::ServerBuilder builder;
    int port = 0;
    builder.AddListeningPort(address, grpc::InsecureServerCredentials(), &port);
    builder.RegisterCallbackGenericService(&service);
    const auto server = builder.BuildAndStart();
    if (port == 0) continue;  // a machine without IPv6
    Client client(absl::StrReplaceAll(address, {{":0", absl::StrCat(":", port)}}));
    client.Call();
    const std::string peer = service.peers().at(0);
    ClientSockets sockets{{}};
    for (int file = 3; file < 100; ++file) sockets.Add(file);  // one of them is the connection's
    EXPECT_NE(sockets.Find(peer), nullptr) << peer;
    server->Shutdown();
  }
}

}  // namespace
}  // namespace holdfast::server
