// SPDX-License-Identifier: Apache-2.0
//
// Numbers in the folder may be anything: somebody may have written there. What is out of range
// makes no lock, and is not touched.
#include <gmock/gmock.h>

#include <functional>

#include "src/store/table/record_numbers.h"
#include "tests/unit/store_memory/memory_store_test.h"
#include "tests/unit/store_memory/planted_records.h"

namespace holdfast::memory {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;
using Break = std::function<void(table::KeyRecord&)>;

const KeyName kName = {"default", "key"};

class NumbersTest : public MemoryStoreTest {
 protected:
  table::KeyRecord Good(Mode mode = Mode::kExclusive) const {
    const bool permit = mode == Mode::kPermit;
    table::HoldRecord hold;
    hold.owner = "alice";
    hold.hold_id = "hold";
    hold.count = 1;
    hold.number = permit ? 7 : 0;
    hold.granted_at = clock_.now;
    hold.deadline = clock_.now + absl::Seconds(30);
    table::KeyRecord record;
    record.mode = mode;
    record.limit = permit ? 2 : 0;
    record.token = permit ? 0 : 7;
    record.holds = {hold};
    return record;
  }
  void Plant(const std::string& bytes) {
    std::filesystem::remove_all(options_.folder);
    Start();
    Stop();
    PlantedRows(Holds()).Put(1, bytes);
  }
  std::string Holds() const { return options_.folder + "/holds.lmdb"; }

  template <typename Op>
  void ExpectNoLock(Op op) {
    const StoreReply reply = Do(std::move(op));
    const auto* failure = std::get_if<StoreFailure>(&reply.result);
    ASSERT_NE(failure, nullptr) << reply.result.index();
    EXPECT_EQ(failure->kind, StoreFailureKind::kWrongType) << failure->message;
    EXPECT_FALSE(failure->maybe_applied);
  }

  // That nothing can be made of this record, and that it stays as it is, over restarts too.
  void ExpectUntouched(const std::string& bytes) {
    Plant(bytes);
    for (int life = 0; life < 2; ++life) {
      Start();
      EXPECT_THAT(events_[0].detail,
                  HasSubstr("0 keys restored; the data under 1 keys is not a lock, and was "
                            "not modified: default:key"));
      ExpectNoLock(Take(Ref("alice")));
      ExpectNoLock(Take(Ref("bob", "other")));
      ExpectNoLock(Give(Ref("alice")));
      ExpectNoLock(RenewOp{Ref("alice"), absl::Seconds(1)});
      ExpectNoLock(ForceOp{kName, "", true});
      ExpectNoLock(InspectOp{kName});
      const StoreReply passed = Do(PassOnOp{kName, {"daemon", 1}, PassOnOp::Kind::kLeave});
      EXPECT_FALSE(std::get<Released>(passed.result).freed);
      EXPECT_TRUE(std::get<ListPage>(Do(ListOp{"default", "", ""}).result).keys.empty());
      Pass(absl::Hours(48));
      const int64_t token = Token(Ref("alice", "hold", "beside it"));
      Do(Give(Ref("alice", "hold", "beside it")));
      EXPECT_GT(token, 0);
      EXPECT_LT(token, int64_t{1} << 40) << "its token says nothing of ours";
      Stop();
      EXPECT_EQ(PlantedRows(Holds()).All().at(1), bytes);
    }
  }
  void ExpectUntouched(const table::KeyRecord& record) {
    ExpectUntouched(EncodedRecord(kName, record));
    ExpectUntouched(CborRecord(kName, record));
  }
};

TEST_F(NumbersTest, OfALockAreInRange) {
  const BootTime never = BootTime::Infinite();
  const BootTime before = BootTime::FromNanos(-1);
  const std::pair<const char*, Break> broken[] = {
      {"a token of 2^53", [](table::KeyRecord& r) { r.token = int64_t{1} << 53; }},
      {"a token of 0", [](table::KeyRecord& r) { r.token = 0; }},
      {"a token below 0", [](table::KeyRecord& r) { r.token = -5; }},
      {"the least token", [](table::KeyRecord& r) { r.token = INT64_MIN; }},
      {"no mode", [](table::KeyRecord& r) { r.mode = static_cast<Mode>(0); }},
      {"a mode to come", [](table::KeyRecord& r) { r.mode = static_cast<Mode>(99); }},
      {"a limit", [](table::KeyRecord& r) { r.limit = UINT32_MAX; }},
      {"a count of 0", [](table::KeyRecord& r) { r.holds.Change(0).count = 0; }},
      {"a count", [](table::KeyRecord& r) { r.holds.Change(0).count = limits::kMaxHoldCount + 1; }},
      {"an epoch of 0", [](table::KeyRecord& r) { r.holds.Change(0).epoch = 0; }},
      {"a permit's number", [](table::KeyRecord& r) { r.holds.Change(0).number = 3; }},
      {"a grant to come", [&](table::KeyRecord& r) { r.holds.Change(0).granted_at = never; }},
      {"a grant before all", [&](table::KeyRecord& r) { r.holds.Change(0).granted_at = before; }},
      {"a lease without an end", [&](table::KeyRecord& r) { r.holds.Change(0).deadline = never; }},
      {"a lease below 0", [&](table::KeyRecord& r) { r.holds.Change(0).deadline = before; }},
      {"a max hold",
       [](table::KeyRecord& r) {
         r.holds.Change(0).max_hold_end = BootTime::FromNanos(1ll << 62);
       }},
      {"a min hold", [&](table::KeyRecord& r) { r.holds.Change(0).min_until = never; }},
      {"a release delay",
       [](table::KeyRecord& r) { r.holds.Change(0).release_delay = absl::Hours(2); }},
      {"a delay below 0",
       [](table::KeyRecord& r) { r.holds.Change(0).release_delay = -absl::Hours(2); }},
      {"kept for ever", [&](table::KeyRecord& r) { r.kept_until = never; }},
      {"kept before all", [&](table::KeyRecord& r) { r.kept_until = before; }},
      {"more holds than a key may have",
       [](table::KeyRecord& r) {
         while (r.holds.size() < 1001) r.holds.Add(r.holds[0]);
       }},
  };
  for (const auto& [what, change] : broken) {
    SCOPED_TRACE(what);
    table::KeyRecord record = Good();
    change(record);
    ExpectUntouched(record);
  }
}

TEST_F(NumbersTest, OfPermitsAreInRange) {
  const std::pair<const char*, Break> broken[] = {
      {"no limit", [](table::KeyRecord& r) { r.limit = 0; }},
      {"a limit", [](table::KeyRecord& r) { r.limit = limits::kMaxPermitLimit + 1; }},
      {"no number", [](table::KeyRecord& r) { r.holds.Change(0).number = 0; }},
      {"a number of 2^53",
       [](table::KeyRecord& r) { r.holds.Change(0).number = int64_t{1} << 53; }},
      {"kept for ever", [](table::KeyRecord& r) { r.kept_permits = {BootTime::Infinite()}; }},
      {"kept before all", [](table::KeyRecord& r) { r.kept_permits = {BootTime::FromNanos(-1)}; }},
  };
  for (const auto& [what, change] : broken) {
    SCOPED_TRACE(what);
    table::KeyRecord record = Good(Mode::kPermit);
    change(record);
    ExpectUntouched(record);
  }
}

TEST_F(NumbersTest, ThatDoNotFitAreNoLockEither) {
  nlohmann::json object = nlohmann::json::from_cbor(CborRecord(kName, Good()));
  for (const int64_t count : {int64_t{-1}, int64_t{1} << 32, (int64_t{1} << 32) + 1}) {
    object["holds"][0]["count"] = count;
    ExpectUntouched(Cbor(object));
  }
  object["holds"][0]["count"] = 1;
  object["token"] = UINT64_MAX;
  ExpectUntouched(Cbor(object));
}

TEST_F(NumbersTest, AtTheEdgesAreInRange) {
  table::KeyRecord record = Good();
  record.token = limits::kMaxToken;
  record.kept_until = clock_.now + limits::kMaxMinHold;
  table::HoldRecord& hold = record.holds.Change(0);
  hold.count = limits::kMaxHoldCount;
  hold.granted_at = BootTime();
  hold.deadline = clock_.now + limits::kMaxMaxLease;
  hold.max_hold_end = clock_.now + limits::kMaxMaxHold;
  hold.min_until = clock_.now + limits::kMaxMinHold;
  hold.release_delay = limits::kMaxReleaseDelay;
  EXPECT_TRUE(table::IsInRange(record, clock_.now));
  hold.max_hold_end = BootTime::Infinite();
  EXPECT_TRUE(table::IsInRange(record, clock_.now));
  EXPECT_TRUE(table::IsInRange(Good(Mode::kShared), clock_.now));
  EXPECT_TRUE(table::IsInRange(Good(Mode::kPermit), clock_.now));
  table::KeyRecord reserved;
  reserved.kept_until = clock_.now + limits::kClaimTime;
  EXPECT_TRUE(table::IsInRange(reserved, clock_.now));
}

TEST_F(NumbersTest, OfManyRecordsSomeAreNamed) {
  Start();
  Stop();
  table::KeyRecord record = Good();
  record.token = -1;
  {
    PlantedRows rows(Holds());
    for (uint64_t i = 1; i <= 20; ++i) {
      rows.Put(i, EncodedRecord({"default", absl::StrCat("key", i, ";")}, record));
    }
    rows.Put(21, EncodedRecord({"default", "good"}, Good()));
  }
  Start();
  const std::string story = events_[0].detail;
  EXPECT_THAT(story, HasSubstr("1 keys restored"));
  EXPECT_THAT(story, HasSubstr("under 20 keys is not a lock"));
  EXPECT_THAT(story, HasSubstr("key10;, ..."));
  EXPECT_THAT(story, Not(HasSubstr("key11;")));
  EXPECT_EQ(Grace(), absl::ZeroDuration());
  EXPECT_EQ(Token(Ref("bob", "other", "good")), 0) << "alice holds it";
}

TEST_F(NumbersTest, OfRowsAreInRangeToo) {
  for (const bool twice : {false, true}) {
    SCOPED_TRACE(twice);
    std::filesystem::remove_all(options_.folder);
    Start();
    Stop();
    {
      PlantedRows rows(Holds());
      rows.Put(twice ? 1 : UINT64_MAX, EncodedRecord(kName, Good()));
      if (twice) rows.Put(2, EncodedRecord(kName, Good()));
    }
    Start();
    EXPECT_EQ(Grace(), kMaxLease) << "as any file that cannot be read";
    Stop();
  }
}

TEST_F(NumbersTest, AGracePeriodHasAnEnd) {
  Start();
  Token(Ref("alice"));
  Stop();
  std::string header;
  std::getline(std::ifstream(options_.folder + "/state.json"), header);
  header.replace(header.find("\"grace_until_ns\":0"), 18,
                 absl::StrCat("\"grace_until_ns\":", INT64_MAX));
  Overwrite("state.json", header);
  Start();
  EXPECT_EQ(Grace(), limits::kMaxMaxLease);
}

}  // namespace
}  // namespace holdfast::memory
