// SPDX-License-Identifier: Apache-2.0
#include "src/store/memory/hold_database.h"

#include <gtest/gtest.h>
#include <stdlib.h>

#include <filesystem>
#include <map>
#include <random>

#include "absl/strings/str_cat.h"
#include "src/base/limits.h"

namespace holdfast::memory {
namespace {

TEST(HoldDatabase, KnowsNoKeyWhoseWriteFailed) {
  std::string folder = absl::StrCat(::testing::TempDir(), "/holdfast-XXXXXX");
  ASSERT_NE(mkdtemp(folder.data()), nullptr);
  auto database = HoldDatabase::Create(folder + "/holds", "boot", 256 * 1024);
  ASSERT_TRUE(database.ok()) << database.status();
  table::KeyRecord record;
  table::HoldRecord hold;
  hold.owner = "alice";
  hold.note = std::string(limits::kMaxNoteBytes, 'n');
  record.holds.Add(hold);
  size_t written = 0;
  for (int i = 0; i < 1000; ++i) {
    const KeyName name{"default", absl::StrCat("key", i)};
    written += (*database)->Write({{&name, &record}}).ok() ? 1 : 0;
  }
  EXPECT_GT(written, 0u);
  EXPECT_LT(written, 1000u);
  EXPECT_EQ((*database)->size(), written);
  std::filesystem::remove_all(folder);
}

using Records = std::map<KeyName, table::KeyRecord>;

// Of a run of neighbours: all go, none, or some. The others get one row or many, short or long.
absl::Status ChangeSome(std::mt19937& random, Records& records, HoldDatabase& database) {
  std::vector<KeyName> names(1 + random() % 300);
  std::vector<HoldDatabase::Change> changes;
  auto number = random() % 600;
  const auto going = random() % 3;
  for (KeyName& name : names) {
    name = {"default", absl::StrCat("key", number++)};
    records.erase(name);
    table::KeyRecord* const record = random() % 2 < going ? nullptr : &records[name];
    changes.push_back({&name, record});
    if (record == nullptr) continue;
    for (auto holds = random() % 8 == 0 ? random() % 12 : 1; holds > 0; --holds) {
      table::HoldRecord& hold = record->holds.Add({});
      hold.hold_id = absl::StrCat(random());
      hold.note = std::string(random() % limits::kMaxNoteBytes, 'n');
    }
  }
  return database.Write(changes);
}

TEST(HoldDatabase, ReadsWhatWasLastWrittenWhereRowsComeChangeAndGoTogether) {
  std::string folder = absl::StrCat(::testing::TempDir(), "/holdfast-XXXXXX");
  ASSERT_NE(mkdtemp(folder.data()), nullptr);
  constexpr size_t kBytes = size_t{64} << 20;
  auto database = HoldDatabase::Create(folder + "/holds", "boot", kBytes).value();
  Records written;
  for (unsigned int life = 0; life < 100; ++life) {
    std::mt19937 random(life);
    for (int i = 0; i < 10; ++i)
      ASSERT_EQ(ChangeSome(random, written, *database), absl::OkStatus());
    database.reset();
    std::vector<NamedRecord> rows;
    database = HoldDatabase::Load(folder + "/holds", "boot", kBytes, &rows).value();
    Records read;
    for (NamedRecord& row : rows) read[row.name] = std::move(row.record);
    ASSERT_TRUE(read == written) << "in life " << life;
  }
  std::filesystem::remove_all(folder);
}

}  // namespace
}  // namespace holdfast::memory
