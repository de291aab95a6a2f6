// SPDX-License-Identifier: Apache-2.0
//
// What several stores that keep a hold together agree on (RenewOp::agreed, AcquireOp::will_agree).
#include "tests/conformance/store_test.h"

namespace holdfast::testing {
namespace {

class AgreementTest : public StoreTest {
 protected:
  void SetUp() override {
    StoreTest::SetUp();
    if (!environment_->keeps_agreements()) GTEST_SKIP();
  }
  static RenewOp Agree(const HoldRef& hold, Mode mode, int64_t token, uint32_t count = 1) {
    RenewOp op{hold, absl::ZeroDuration(), mode};
    op.agreed = Agreed{token, count};
    return op;
  }
  KeyReport Look() { return Expect<KeyReport>(InspectOp{{"default", "k"}}); }
};
INSTANTIATE_TEST_SUITE_P(Stores, AgreementTest, ::testing::ValuesIn(AllStoreKinds()),
                         [](const auto& info) { return info.param.name; });

TEST_P(AgreementTest, TheTokenIsWhatTheyAgreeOnAndNoLaterOneOfAnyKeyIsSmaller) {
  for (const Mode mode : {Mode::kExclusive, Mode::kShared}) {
    AcquireOp op = Acquire(Hold("k", "a"));
    op.mode = mode;
    const int64_t agreed = Expect<Granted>(op).token + 1'000'000'000;
    const Renewed renewed = Expect<Renewed>(Agree(op.hold, mode, agreed));
    EXPECT_GT(renewed.lease_remaining, absl::Seconds(15)) << "the lease stays";
    EXPECT_EQ(Look().token, agreed);
    EXPECT_EQ(Expect<Granted>(op).token, agreed) << "of its ownership";
    EXPECT_GT(Expect<Granted>(Acquire(Hold("other", "b"))).token, agreed);
    Expect<Released>(Release(op.hold, ReleaseKind::kAll));
    Expect<Released>(Release(Hold("other", "b")));
    EXPECT_GT(Expect<Granted>(Acquire(Hold("k", "b"))).token, agreed);
    Expect<Released>(Release(Hold("k", "b")));
  }
}

TEST_P(AgreementTest, ASmallerTokenIsKeptForTheHoldAndForNoneAfterIt) {
  const int64_t own = Expect<Granted>(Acquire(Hold("k", "a"))).token;
  Expect<Renewed>(Agree(Hold("k", "a"), Mode::kExclusive, own - 5));
  EXPECT_EQ(Look().token, own - 5);
  EXPECT_TRUE(Expect<Released>(Release(Hold("k", "a"))).freed);
  EXPECT_GT(Expect<Granted>(Acquire(Hold("k", "b"))).token, own);
}

TEST_P(AgreementTest, TheCountIsWhatTheyAgreeOn) {
  for (const Mode mode : {Mode::kExclusive, Mode::kShared}) {
    AcquireOp op = Acquire(Hold("k", "a"));
    op.mode = mode;
    const int64_t token = Expect<Granted>(op).token;
    AcquireOp beside = Acquire(Hold("k", "a", "s2"));
    beside.mode = mode;
    Expect<Granted>(beside);
    Expect<Renewed>(Agree(op.hold, mode, token, 3));
    EXPECT_EQ(Expect<Released>(Release(op.hold)).hold_count, 2u);
    EXPECT_EQ(Expect<Released>(Release(op.hold)).owner_count, 2u);
    Expect<Renewed>(Agree(op.hold, mode, token, 2));
    Expect<Renewed>(Agree(op.hold, mode, /*token=*/0, 1));
    EXPECT_EQ(Look().token, token);
    EXPECT_EQ(Expect<Released>(Release(op.hold)).owner_count, 1u);
    EXPECT_TRUE(Expect<Released>(Release(beside.hold)).freed);
  }
}

TEST_P(AgreementTest, WhoDoesNotHoldTheKeyAgreesOnNothing) {
  const int64_t token = Expect<Granted>(Acquire(Hold("k", "a"))).token;
  Expect<HoldGone>(Agree(Hold("k", "b"), Mode::kExclusive, token + 7, 5));
  Expect<HoldGone>(Agree(Hold("free", "b"), Mode::kExclusive, token + 7, 5));
  EXPECT_EQ(Look().token, token);
  EXPECT_EQ(Look().holders[0].count, 1u);
}

TEST_P(AgreementTest, NobodyJoinsAReaderWhoseTokenIsNotAgreedOn) {
  AcquireOp first = Acquire(Hold("k", "a"));
  first.mode = Mode::kShared;
  first.operation = operation::Acquire{{}, /*will_agree=*/true};
  AcquireOp second = first;
  second.hold = Hold("k", "b");
  const Granted granted = Expect<Granted>(first);
  EXPECT_FALSE(granted.more_fit);
  Expect<Busy>(second);
  EXPECT_EQ(Expect<Granted>(first).hold_count, 2u) << "its owner may";
  Expect<Renewed>(Agree(first.hold, Mode::kShared, granted.token + 9, 2));
  const Granted joined = Expect<Granted>(second);
  EXPECT_EQ(joined.token, granted.token + 9);
  EXPECT_TRUE(joined.more_fit);
  Expect<Released>(Release(first.hold, ReleaseKind::kAll));
  EXPECT_TRUE(Expect<Released>(Release(second.hold)).freed);
  Expect<Granted>(Acquire(Hold("k", "w")));
}

}  // namespace
}  // namespace holdfast::testing
