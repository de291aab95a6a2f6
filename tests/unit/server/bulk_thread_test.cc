// SPDX-License-Identifier: Apache-2.0
#include "server/front/bulk_thread.h"

#include <gmock/gmock.h>

#include <future>
#include <optional>
#include <string>
#include <vector>

namespace holdfast::server {
namespace {

TEST(BulkThreadTest, ConnectionsTakeTurnsAndEachHasItsAnswersInOrder) {
  std::vector<std::string> done;
  std::promise<void> begin;
  std::optional<BulkThread> bulk(std::in_place);
  std::promise<void> began;
  bulk->Post(1, [&] {
    began.set_value();
    begin.get_future().wait();
  });
  began.get_future().wait();
  for (const char* answer : {"a1", "a2", "a3"})
    bulk->Post(1, [&, answer] { done.push_back(answer); });
  for (const char* answer : {"b1", "b2"}) bulk->Post(2, [&, answer] { done.push_back(answer); });
  begin.set_value();
  bulk.reset();  // finishes what there is
  EXPECT_THAT(done, ::testing::ElementsAre("a1", "b1", "a2", "b2", "a3"));
}

}  // namespace
}  // namespace holdfast::server
