// SPDX-License-Identifier: Apache-2.0
#include "client/lib/transport_failure.h"

#include <gtest/gtest.h>

#include "src/base/status.h"

namespace holdfast::client {
namespace {

TEST(TransportFailure, ATimeoutIsRecognizedWhateverItsMessage) {
  EXPECT_EQ(TransportFailureOf(NoResponseError("any text")), TransportFailure::kNoResponse);
  EXPECT_EQ(TransportFailureOf(absl::DeadlineExceededError("any text")),
            TransportFailure::kNoResponse);
  EXPECT_EQ(TransportFailureOf(absl::UnavailableError("the daemon did not respond")),
            TransportFailure::kOther);
}

TEST(TransportFailure, AnErrorFromADaemonIsNotMistakenForOne) {
  constexpr char kText[] = "failed to connect to all addresses; last error: Connection refused";
  EXPECT_EQ(TransportFailureOf(absl::UnavailableError(kText)), TransportFailure::kNoListener);
  EXPECT_EQ(TransportFailureOf(Fail(Reason::kStoreUnreachable, "", kText)),
            TransportFailure::kOther);
}

}  // namespace
}  // namespace holdfast::client
