// SPDX-License-Identifier: Apache-2.0
#include "client/lib/session.h"

#include <grpcpp/create_channel.h>
#include <grpcpp/security/credentials.h>
#include <gtest/gtest.h>

#include "client/lib/bearer_token.h"
#include "client/lib/transport_failure.h"

namespace holdfast::client {
namespace {

namespace hooks = grpc::experimental;

// Withholds the status of a call, so that gRPC never finishes it.
class Stall final : public hooks::Interceptor, public hooks::ClientInterceptorFactoryInterface {
 public:
  Interceptor* CreateClientInterceptor(hooks::ClientRpcInfo* /*info*/) override {
    return new Stall;
  }
  void Intercept(hooks::InterceptorBatchMethods* batch) override {
    if (batch->QueryInterceptionHookPoint(hooks::InterceptionHookPoints::POST_RECV_STATUS)) return;
    batch->Proceed();
  }
};

TEST(Session, EndsEvenIfGrpcNeverFinishesItsStream) {
  std::vector<InterceptorFactory> interceptors;
  interceptors.push_back(std::make_unique<Stall>());
  const auto channel = hooks::CreateCustomChannelWithInterceptors(
      "unix:///dev/null/daemon", grpc::InsecureChannelCredentials(), {}, std::move(interceptors));
  SessionOptions options;
  options.open_timeout = absl::Milliseconds(100);
  EXPECT_EQ(TransportFailureOf(Session::Open(channel, options).status()),
            TransportFailure::kNoResponse);
}

}  // namespace
}  // namespace holdfast::client
