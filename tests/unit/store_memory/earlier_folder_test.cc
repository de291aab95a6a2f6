// SPDX-License-Identifier: Apache-2.0
//
// The folder of an earlier daemon is taken over, and becomes one that the earlier daemon refuses.
#include <gmock/gmock.h>

#include <cstdlib>
#include <filesystem>

#include "tests/unit/store_memory/memory_store_test.h"
#include "tests/unit/store_memory/planted_records.h"

namespace holdfast::memory {
namespace {

using ::testing::HasSubstr;
using ::testing::StartsWith;

class EarlierFolderTest : public MemoryStoreTest {
 protected:
  // What the daemon of format 1 left of two holders and a key that is kept back.
  void Plant() {
    Start();
    Stop();
    std::string header = Header();
    header.replace(header.find("\"format\":2"), 10, "\"format\":1");
    Overwrite("state.json", header);
    PlantedRows rows(Holds());
    rows.Put(1, CborRecord({"default", "held"}, Held()));
    table::KeyRecord kept;
    kept.token = 8;
    kept.kept_until = clock_.now + absl::Seconds(20);
    rows.Put(2, CborRecord({"default", "kept"}, kept));
    table::KeyRecord permits = Held();
    permits.mode = Mode::kPermit;
    permits.limit = 2;
    permits.token = 0;
    permits.holds.Change(0).number = 9;
    permits.kept_permits = {clock_.now + absl::Seconds(20)};
    rows.Put(3, CborRecord({"default", "permits"}, permits));
  }
  table::KeyRecord Held() {
    table::HoldRecord hold;
    hold.owner = "alice";
    hold.hold_id = "hold";
    hold.count = 1;
    hold.granted_at = clock_.now;
    hold.deadline = clock_.now + absl::Seconds(30);
    hold.note = "from before";
    hold.ops = {"op1"};
    table::KeyRecord record;
    record.token = 7;
    record.holds = {hold};
    return record;
  }
  std::string Header() const {
    std::string line;
    std::getline(std::ifstream(options_.folder + "/state.json"), line);
    return line;
  }
  std::string Holds() const { return options_.folder + "/holds.lmdb"; }
};

TEST_F(EarlierFolderTest, IsTakenOverAsItIs) {
  Plant();
  Start();
  EXPECT_THAT(events_[0].detail, HasSubstr("3 keys restored"));
  EXPECT_EQ(Grace(), absl::ZeroDuration());
  const StoreReply reply = Do(Take(Ref("bob", "other", "held")));
  const auto* busy = std::get_if<Busy>(&reply.result);
  ASSERT_NE(busy, nullptr);
  ASSERT_EQ(busy->holders.size(), 1u);
  EXPECT_EQ(busy->holders[0].note, "from before");
  AcquireOp again = Take(Ref("alice", "hold", "held"));
  again.op_id = "op1";
  const StoreReply repeat = Do(again);
  ASSERT_TRUE(std::holds_alternative<Granted>(repeat.result));
  EXPECT_TRUE(std::get<Granted>(repeat.result).replayed);
  EXPECT_EQ(std::get<Granted>(repeat.result).token, 7);
  EXPECT_EQ(Token(Ref("bob", "other", "kept")), 0);
  AcquireOp permit = Take(Ref("bob", "other", "permits"));
  permit.mode = Mode::kPermit;
  permit.limit = 2;
  EXPECT_TRUE(std::holds_alternative<Busy>(Do(permit).result)) << "one held, one kept back";
  Pass(absl::Seconds(20));
  EXPECT_GT(Token(Ref("bob", "other", "kept")), 8);
}

TEST_F(EarlierFolderTest, IsMarkedAsOursBeforeAnythingOfOursIsInIt) {
  Plant();
  Start();
  EXPECT_THAT(Header(), HasSubstr("\"format\":2")) << "the earlier daemon would forget our records";
  Kill();
  for (const auto& [row, bytes] : PlantedRows(Holds()).All()) {
    EXPECT_THAT(bytes, StartsWith(row == 0 ? "boot-1" : "\xa9")) << "nobody touched it";
  }
  Start();
  Do(RenewOp{Ref("alice", "hold", "held"), absl::Seconds(40)});
  Kill();
  const auto rows = PlantedRows(Holds()).All();
  EXPECT_THAT(rows.at(1), StartsWith("\x08\x03"));
  EXPECT_THAT(rows.at(3), StartsWith("\xa9"));
  Start();
  EXPECT_EQ(Grace(), absl::ZeroDuration()) << "both formats in one file";
  EXPECT_EQ(Token(Ref("bob", "other", "held")), 0);
}

// earlier_folder/ is what the daemon of commit 66cde75 left when it was killed.
class KilledDaemonsFolderTest : public MemoryStoreTest {
 protected:
  void SetUp() override {
    const char* root = std::getenv("HOLDFAST_ROOT");
    std::filesystem::copy(absl::StrCat(root == nullptr ? "." : root, kFolder), options_.folder);
    options_.boot_id = "39948a90-560c-49d6-ac39-3e094b4f1f24";
    clock_.now = BootTime::FromNanos(2'362'773'834'979) + absl::Seconds(2);
    Start();
  }
  KeyReport Look(const std::string& key) {
    return std::get<KeyReport>(Do(InspectOp{{"default", key}}).result);
  }

  static constexpr char kFolder[] = "/tests/unit/store_memory/earlier_folder";
};

TEST_F(KilledDaemonsFolderTest, IsReadAsItWas) {
  EXPECT_THAT(events_[0].detail, HasSubstr("6 keys restored"));
  EXPECT_EQ(Look("held").holders.at(0).note, "from before");
  EXPECT_EQ(Look("twice").holders.at(0).count, 2u);
  EXPECT_EQ(Look("readers").mode, Mode::kShared);
  EXPECT_EQ(Look("readers").holds, 10u);
  EXPECT_EQ(Look("permits").limit, 3u);
  EXPECT_GT(Look("kept").kept_for, absl::Seconds(20));
}

TEST_F(KilledDaemonsFolderTest, HasHoldsThatAreRenewedAndReleased) {
  for (const std::string key : {"held", "twice", "readers", "permits", "waited"}) {
    const KeyReport report = Look(key);
    ASSERT_FALSE(report.holders.empty()) << key;
    for (const HolderState& holder : report.holders) {
      const HoldRef hold = Ref(holder.owner, holder.hold_id, key);
      const StoreReply renewed = Do(RenewOp{hold, absl::Seconds(60)});
      ASSERT_TRUE(std::holds_alternative<Renewed>(renewed.result)) << key;
      EXPECT_EQ(std::get<Renewed>(renewed.result).lease_remaining, absl::Seconds(60));
      EXPECT_TRUE(std::holds_alternative<Released>(Do(Give(hold, ReleaseKind::kAll)).result));
    }
    EXPECT_TRUE(Look(key).free()) << key;
    EXPECT_GT(Token(Ref("carol", "new", key)), report.token);
  }
}

// "readers" is large enough to be stored in parts (record format 4).
TEST_F(MemoryStoreTest, AFolderOfReleaseC72b093OpensWhole) {
  const char* root = std::getenv("HOLDFAST_ROOT");
  std::filesystem::copy(
      absl::StrCat(root == nullptr ? "." : root, "/tests/unit/store_memory/c72b093_folder"),
      options_.folder);
  options_.boot_id = "503d9bdc-c64e-4800-b41b-72a74eff62db";
  clock_.now = BootTime::FromNanos(1'555'529'536'721) + absl::Seconds(2);
  Start();
  const auto look = [&](const std::string& key) {
    return std::get<KeyReport>(Do(InspectOp{{"default", key}}).result);
  };
  EXPECT_EQ(look("readers").holds, 40u);
  EXPECT_EQ(look("permit").limit, 2u);
  EXPECT_GT(look("min-hold").kept_for, absl::Minutes(9));
  for (const std::string key : {"exclusive", "shared", "permit"}) {
    const HolderState holder = look(key).holders.at(0);
    EXPECT_EQ(holder.note, key);
    Do(Give(Ref(holder.owner, holder.hold_id, key), ReleaseKind::kOne));
    EXPECT_GT(Token(Ref("carol", "new", key)), holder.token);
  }
}

}  // namespace
}  // namespace holdfast::memory
