// SPDX-License-Identifier: Apache-2.0
#include "src/store/etcd/verdict.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace holdfast::etcd {
namespace {

using grpc::Status;
using grpc::StatusCode;
using ::testing::HasSubstr;

TEST(Verdict, OnlyWhatEtcdRefusedInSoManyWordsWasNotCarriedOut) {
  const auto of = [](StatusCode code, const char* words) { return VerdictOn(Status(code, words)); };
  EXPECT_EQ(VerdictOn(Status::OK), Verdict::kDone);
  EXPECT_EQ(of(StatusCode::UNAVAILABLE, "etcdserver: request timed out"), Verdict::kUnknown);
  EXPECT_EQ(of(StatusCode::UNAVAILABLE, "Socket closed"), Verdict::kUnknown);
  EXPECT_EQ(of(StatusCode::DEADLINE_EXCEEDED, "Deadline Exceeded"), Verdict::kUnknown);
  EXPECT_EQ(of(StatusCode::INTERNAL, "whatever"), Verdict::kUnknown);
  EXPECT_EQ(of(StatusCode::UNKNOWN, "etcdserver: too many requests"), Verdict::kRefused);
  EXPECT_EQ(of(StatusCode::PERMISSION_DENIED, "etcdserver: permission denied"), Verdict::kRefused);
  EXPECT_EQ(of(StatusCode::NOT_FOUND, "etcdserver: requested lease not found"),
            Verdict::kLeaseGone);
  EXPECT_EQ(of(StatusCode::UNAUTHENTICATED, "etcdserver: invalid auth token"),
            Verdict::kTokenRefused);
}

TEST(Verdict, SaysWhyThereIsNoConnection) {
  const auto why = [](const std::string& words) {
    return WhyNoConnection(Status(StatusCode::UNAVAILABLE, words), "h:2379");
  };
  const std::string all =
      "failed to connect to all addresses; last error: UNKNOWN: ipv4:1.2.3.4:5: ";
  EXPECT_EQ(why(all + "Failed to connect to remote host: Connection refused"),
            "connection refused: nothing is listening on h:2379");
  EXPECT_THAT(why(all + "Ssl handshake failed: SSL_ERROR_SSL"), HasSubstr("TLS failed: UNKNOWN"));
  EXPECT_THAT(why(all + "Socket closed"), HasSubstr("may require TLS"));
  EXPECT_THAT(why("DNS resolution failed for h:2379: C-ares"), HasSubstr("host name h:2379"));
  EXPECT_EQ(why("Socket closed"), "the connection broke: Socket closed (h:2379)");
}

}  // namespace
}  // namespace holdfast::etcd
