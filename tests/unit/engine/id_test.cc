// SPDX-License-Identifier: Apache-2.0
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <set>
#include <vector>

#include "src/engine/support/id_list.h"
#include "src/engine/support/id_map.h"

namespace holdfast::engine {
namespace {

std::vector<LocalId> All(const IdList& list) {
  std::vector<LocalId> all;
  for (const LocalId id : list) all.push_back(id);
  return all;
}

// Keeps a few for long, and most for a while.
bool IsKept(LocalId id) { return id % 50 == 0; }

TEST(IdList, IsASetInOrder) {
  IdList list;
  std::set<LocalId> wanted;
  for (LocalId id = 3; id < 3000; id += 3) {
    list.Append(id);
    wanted.insert(id);
    const LocalId gone = id / 2;
    if (!IsKept(gone)) {
      list.erase(gone);
      wanted.erase(gone);
    }
    ASSERT_EQ(list.size(), wanted.size());
    ASSERT_EQ(*list.begin(), *wanted.begin());
    const auto from = wanted.lower_bound(id / 3);
    ASSERT_EQ(*list.lower_bound(id / 3), *from);
    ASSERT_EQ(list.contains(id / 3), *from == id / 3);
  }
  EXPECT_EQ(All(list), std::vector<LocalId>(wanted.begin(), wanted.end()));
  EXPECT_TRUE(list.lower_bound(3000) == list.end());
  for (const LocalId id : wanted) list.erase(id);
  EXPECT_TRUE(list.empty());
  EXPECT_TRUE(list.begin() == list.end());
  list.Append(4000);
  EXPECT_EQ(All(list), std::vector<LocalId>{4000});
}

TEST(IdMap, FindsNewOnesAndOldOnes) {
  IdMap<std::unique_ptr<LocalId>> map;
  std::map<LocalId, LocalId> wanted;
  for (LocalId id = 1; id < 20'000; ++id) {
    map.Add(id, std::make_unique<LocalId>(2 * id));
    wanted[id] = 2 * id;
    const LocalId gone = id - id % 1000;
    if (gone == 0 || IsKept(id - gone)) continue;
    const std::unique_ptr<LocalId> taken = map.Take(id - gone);
    ASSERT_EQ(taken != nullptr, wanted.erase(id - gone) == 1);
    ASSERT_EQ(map.Find(id - gone), nullptr);
  }
  ASSERT_EQ(map.size(), wanted.size());
  for (const auto& [id, value] : wanted) {
    ASSERT_NE(map.Find(id), nullptr) << id;
    EXPECT_EQ(**map.Find(id), value);
  }
  std::map<LocalId, LocalId> seen;
  for (const auto& [id, record] : map) seen[id] = *record;
  EXPECT_EQ(seen, wanted);
  EXPECT_EQ(map.Find(0), nullptr);
  EXPECT_EQ(map.Take(0), nullptr);
}

TEST(IdMap, IsEmptyAgain) {
  IdMap<const int*> map;
  const int value = 0;
  EXPECT_TRUE(map.begin() == map.end());
  map.Add(5, &value);
  EXPECT_FALSE(map.empty());
  EXPECT_EQ(map.Take(5), &value);
  EXPECT_TRUE(map.empty());
  EXPECT_TRUE(map.begin() == map.end());
}

}  // namespace
}  // namespace holdfast::engine
