// SPDX-License-Identifier: Apache-2.0
//
// The directory in which daemons describe themselves.
#include "src/store/directory.h"

#include <gmock/gmock.h>

#include <map>
#include <optional>

#include "absl/strings/str_cat.h"
#include "tests/conformance/store_test.h"

namespace holdfast::testing {
namespace {

class DirectoryTest : public StoreTest {
 protected:
  using Kind = Directory::Change::Kind;
  using Table = Directory::Table;
  using Values = std::map<std::string, std::string>;

  void SetUp() override {
    StoreTest::SetUp();
    if (environment_->moves_keys()) GTEST_SKIP() << "requests may fail while their slot moves";
  }

  Directory& directory() { return *client_->directory(); }

  void BeginWrite(Kind kind, Table table, const std::string& name, const std::string& value) {
    ++pending_;
    directory().Write({kind, table, name, value, absl::Minutes(1)},
                      [this](const absl::Status& status) {
                        EXPECT_TRUE(status.ok()) << status;
                        --pending_;
                      });
  }

  void Finish() {
    EXPECT_TRUE(loop_.RunUntil([this] { return pending_ == 0; }));
  }

  // Without names, lists the table.
  Values Read(Table table, std::optional<std::vector<std::string>> names = std::nullopt) {
    Finish();
    Values values;
    ++pending_;
    const auto collect = [&](absl::StatusOr<std::vector<Directory::Entry>> entries) {
      --pending_;
      ASSERT_TRUE(entries.ok()) << entries.status();
      for (const Directory::Entry& entry : *entries) values[entry.name] = entry.value;
      EXPECT_EQ(values.size(), entries->size());
    };
    names ? directory().Get(table, *names, collect) : directory().List(table, collect);
    Finish();
    return values;
  }

  int pending_ = 0;
};

TEST_P(DirectoryTest, TheLastPutCountsAndTablesAreApart) {
  const std::string bytes("any \0\xff\n bytes", 13);
  BeginWrite(Kind::kPut, Table::kClients, "a", "first");
  BeginWrite(Kind::kPut, Table::kClients, "a", bytes);
  BeginWrite(Kind::kPut, Table::kDaemons, "b", "other");
  EXPECT_EQ(Read(Table::kClients, {{"a", "b", "c"}}), (Values{{"a", bytes}}));
  EXPECT_EQ(Read(Table::kDaemons), (Values{{"b", "other"}}));
  EXPECT_EQ(Read(Table::kWaiters), Values());
}

TEST_P(DirectoryTest, ARemovalSparesAnotherValue) {
  BeginWrite(Kind::kPut, Table::kClients, "stays", "new");
  BeginWrite(Kind::kPut, Table::kClients, "goes", "old");
  for (const char* name : {"stays", "goes", "missing"}) {
    BeginWrite(Kind::kRemove, Table::kClients, name, "old");
  }
  EXPECT_EQ(Read(Table::kClients), (Values{{"stays", "new"}}));
}

TEST_P(DirectoryTest, ALogKeepsItsNewestWholeLines) {
  const auto line = [](char fill) {
    return std::string(Directory::kMaxLogBytes / 4 - 1, fill) + "\n";
  };
  for (const char fill : {'a', 'b', 'c', 'd', 'e'}) {
    BeginWrite(Kind::kAppend, Table::kHistory, "log", line(fill));
  }
  EXPECT_EQ(Read(Table::kHistory)["log"], line('b') + line('c') + line('d') + line('e'));
  BeginWrite(Kind::kAppend, Table::kHistory, "log", "f\n");
  EXPECT_EQ(Read(Table::kHistory)["log"], line('c') + line('d') + line('e') + "f\n");
}

TEST_P(DirectoryTest, AListingHasEveryEntryAndNoLock) {
  Values written;
  for (int i = 0; i < 600; ++i) written[absl::StrCat("daemon-", i)] = std::string(100, 'x');
  for (const auto& [name, value] : written) BeginWrite(Kind::kPut, Table::kDaemons, name, value);
  Expect<Granted>(Acquire(Hold("daemon-600", "alice")));
  EXPECT_EQ(Read(Table::kDaemons), written);
}

INSTANTIATE_TEST_SUITE_P(Stores, DirectoryTest, ::testing::ValuesIn(AllStoreKinds()),
                         [](const auto& kind) { return kind.param.name; });

}  // namespace
}  // namespace holdfast::testing
