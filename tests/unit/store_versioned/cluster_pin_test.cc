// SPDX-License-Identifier: Apache-2.0
#include "src/store/cluster_pin.h"

#include <gtest/gtest.h>

#include <vector>

namespace holdfast {
namespace {

TEST(ClusterPin, UsesOnlyTheClusterOfMostListedServers) {
  using enum ClusterPin::Verdict;
  struct Response {
    const char* server;
    const char* id;
    size_t members;
    ClusterPin::Verdict verdict;
  };
  const struct {
    const char* what;
    size_t listed;
    bool accepts_replacement;
    std::vector<Response> responses;
  } cases[] = {
      {"a whole cluster", 3, false, {{"a", "x", 3, kUse}, {"b", "x", 3, kUse}}},
      {"one address for all members",
       1,
       false,
       {{"a", "x", 3, kUse}, {"a", "y", 1, kRefuse}, {"a", "x", 3, kUse}}},
      {"a member alone, at the start",
       3,
       false,
       {{"a", "y", 1, kRefuse}, {"a", "y", 1, kRefuse}, {"b", "x", 3, kUse}}},
      {"a member alone, later",
       3,
       true,
       {{"b", "x", 3, kUse}, {"a", "y", 1, kRefuse}, {"a", "y", 1, kRefuse}}},
      {"three addresses of one server", 3, false, {{"a", "x", 1, kRefuse}, {"b", "x", 1, kUse}}},
      {"one server and a dead address", 2, false, {{"a", "x", 1, kRefuse}, {"a", "x", 1, kUse}}},
      {"two servers that disagree",
       2,
       false,
       {{"a", "x", 1, kRefuse}, {"b", "y", 1, kRefuse}, {"a", "x", 1, kRefuse}}},
      {"a replaced etcd",
       3,
       false,
       {{"a", "x", 3, kUse}, {"a", "y", 3, kRefuse}, {"b", "y", 3, kRefuse}}},
      {"a replaced ensemble",
       3,
       true,
       {{"a", "x", 3, kUse}, {"a", "y", 3, kUseReplacement}, {"b", "y", 3, kUse}}},
      {"a lone server behind an ensemble's address",
       1,
       true,
       {{"a", "x", 3, kUse}, {"a", "y", 1, kRefuse}}},
  };
  for (const auto& one : cases) {
    ClusterPin pin(one.listed, one.accepts_replacement ? ClusterPin::Replacement::kAccept
                                                       : ClusterPin::Replacement::kRefuse);
    for (const Response& response : one.responses) {
      EXPECT_EQ(pin.Judge(response.server, response.id, response.members), response.verdict)
          << one.what << ", response " << &response - one.responses.data();
    }
  }
}

}  // namespace
}  // namespace holdfast
