// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/slot_gate.h"

#include <gmock/gmock.h>
#include <uv.h>

#include "absl/strings/str_cat.h"
#include "tests/support/fake_clocks.h"

namespace holdfast::redis {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using Why = SlotGate::Why;

constexpr int kSlot = 7;

class SlotGateTest : public ::testing::Test, public SlotGate::Host {
 protected:
  SlotGateTest() {
    uv_loop_init(&loop_);
    gate_ = std::make_unique<SlotGate>(layout_, &loop_, clock_, this);
  }
  ~SlotGateTest() override {
    gate_.reset();
    uv_run(&loop_, UV_RUN_DEFAULT);
    uv_loop_close(&loop_);
  }

  // Calls are told apart by the id of their request.
  void Send(uint64_t id, int slot = kSlot, Script script = Script::kApply) {
    auto command = std::make_unique<Command>(script);
    command->slot = slot;
    command->requests.push_back({id, ReleaseOp{}});
    gate_->Send(std::move(command));
  }
  std::unique_ptr<Command> TakeFirst() {
    std::unique_ptr<Command> first = std::move(carried_.front());
    carried_.erase(carried_.begin());
    return first;
  }
  void Answer() { gate_->Done(TakeFirst()->slot); }
  void Refuse(Why why) { gate_->NotDone(TakeFirst(), why); }
  static std::vector<uint64_t> Ids(const SlotGate::Commands& commands) {
    std::vector<uint64_t> ids;
    for (const auto& command : commands) ids.push_back(command->requests[0].id);
    return ids;
  }
  std::vector<uint64_t> Carried() const { return Ids(carried_); }
  // Lets `span` pass, and runs the gate's timer once.
  void Pass(absl::Duration span) {
    clock_.now = clock_.now + span;
    uv_run(&loop_, UV_RUN_ONCE);
  }

  uv_loop_t loop_;
  testing::FakeClock clock_;
  const KeyLayout layout_{"p:", 0, "node"};
  SlotGate::Commands carried_;
  std::vector<int> opened_;
  std::vector<uint64_t> handed_over_;
  std::vector<uint64_t> given_up_;
  std::unique_ptr<SlotGate> gate_;

 private:
  void Carry(std::unique_ptr<Command> command) override { carried_.push_back(std::move(command)); }
  void OpenSlot(int slot) override { opened_.push_back(slot); }
  void HandOver(int /*slot*/, SlotGate::Commands commands) override {
    for (const uint64_t id : Ids(commands)) handed_over_.push_back(id);
  }
  void GiveUp(SlotGate::Commands commands, Why /*why*/) override { given_up_ = Ids(commands); }
};

TEST_F(SlotGateTest, CallsWaitForTheirSlotsMarkerAndNoOther) {
  Send(1);
  Send(2);
  Send(3, kSlot + 1);
  EXPECT_THAT(opened_, ElementsAre(kSlot, kSlot + 1)) << "once each";
  gate_->Opened(kSlot, "marker");
  EXPECT_THAT(Carried(), ElementsAre(1, 2));
  Send(4);
  EXPECT_THAT(Carried(), ElementsAre(1, 2, 4));
  EXPECT_EQ(gate_->MarkerOf(kSlot), "marker");
}

TEST_F(SlotGateTest, WhoOnlyLooksNeedsNoMarker) {
  Send(1, kSlot, Script::kInspect);
  EXPECT_THAT(Carried(), ElementsAre(1));
  EXPECT_THAT(opened_, IsEmpty());
}

TEST_F(SlotGateTest, AnotherMarkerIsAskedForWhenAllAreAnswered) {
  gate_->Opened(kSlot, "old");
  for (const uint64_t id : {1, 2, 3}) Send(id);
  Refuse(Why::kMarker);
  Send(4);
  Refuse(Why::kMarker);
  EXPECT_THAT(opened_, IsEmpty());
  Refuse(Why::kMarker);
  EXPECT_THAT(opened_, ElementsAre(kSlot));
  gate_->Opened(kSlot, "new");
  EXPECT_THAT(Carried(), ElementsAre(1, 2, 3, 4)) << "in the order in which they were sent";
}

TEST_F(SlotGateTest, ASlotThatHasGoneTakesItsCallsAlong) {
  gate_->Opened(kSlot, "marker");
  for (const uint64_t id : {1, 2}) Send(id);
  Refuse(Why::kElsewhere);
  Send(3);
  EXPECT_THAT(handed_over_, IsEmpty());
  Refuse(Why::kElsewhere);
  EXPECT_THAT(handed_over_, ElementsAre(1, 2, 3));
}

TEST_F(SlotGateTest, WhatIsInFlightIsAnsweredBeforeASlotLeaves) {
  gate_->Opened(kSlot, "marker");
  Send(1);
  gate_->Leave(kSlot);
  Send(2);
  EXPECT_THAT(Carried(), ElementsAre(1));
  Answer();
  EXPECT_THAT(handed_over_, ElementsAre(2));
}

TEST_F(SlotGateTest, ASlotOnTheMoveIsAskedAgainInOrder) {
  gate_->Opened(kSlot, "marker");
  for (const uint64_t id : {1, 2}) Send(id);
  Refuse(Why::kMoving);
  EXPECT_TRUE(gate_->IsMoving(kSlot));
  Refuse(Why::kMoving);
  Send(3);
  Pass(absl::Milliseconds(50));
  EXPECT_THAT(Carried(), ElementsAre(1, 2, 3));
  EXPECT_FALSE(gate_->IsMoving(kSlot));
}

TEST_F(SlotGateTest, ASlotThatMovesForTooLongLetsItsCallersGo) {
  gate_->Opened(kSlot, "marker");
  Send(1);
  Refuse(Why::kMoving);
  Pass(absl::Seconds(2));
  ASSERT_THAT(Carried(), ElementsAre(1));
  Refuse(Why::kMoving);
  Pass(absl::Milliseconds(50));
  EXPECT_THAT(given_up_, ElementsAre(1));
}

// A restarted node is down for about as long as a call waits, and locks are restored just then.
TEST_F(SlotGateTest, ACallThatIsNewerThanTheLastAttemptGetsItsOwn) {
  Send(1);
  gate_->NotOpened(kSlot, Why::kDown);
  Pass(absl::Seconds(2));
  Send(2);
  gate_->NotOpened(kSlot, Why::kDown);
  Send(3);
  Pass(absl::Milliseconds(50));
  ASSERT_THAT(given_up_, ElementsAre(1));
  gate_->Opened(kSlot, "marker");
  EXPECT_THAT(Carried(), ElementsAre(2, 3));
}

TEST_F(SlotGateTest, ALaterCallWaitsAsLongAsTheFirst) {
  gate_->Opened(kSlot, "marker");
  Send(1);
  Refuse(Why::kDown);
  Send(2);
  Pass(absl::Seconds(3));
  ASSERT_THAT(given_up_, ElementsAre(1));
  Refuse(Why::kDown);
  Pass(absl::Seconds(2));
  ASSERT_THAT(Carried(), ElementsAre(2));
  Refuse(Why::kDown);
  Pass(absl::Milliseconds(50));
  EXPECT_THAT(given_up_, ElementsAre(2));
}

TEST_F(SlotGateTest, ACallThatWaitsForAMovingSlotToOpenIsGivenUp) {
  Send(1);
  EXPECT_THAT(gate_->TakeWaitingLockOnly(kSlot), IsEmpty());
  gate_->NotOpened(kSlot, Why::kMoving);
  Pass(absl::Seconds(3));
  EXPECT_THAT(given_up_, ElementsAre(1));
}

TEST_F(SlotGateTest, AnEarlierMoveThatNobodyWaitedForDoesNotShortenTheWait) {
  gate_->Open(kSlot);
  gate_->NotOpened(kSlot, Why::kMoving);
  Pass(absl::Milliseconds(50));
  clock_.now = clock_.now + absl::Hours(1);

  Send(1);
  gate_->NotOpened(kSlot, Why::kMoving);
  Pass(absl::Milliseconds(50));
  EXPECT_THAT(given_up_, IsEmpty());
  gate_->Opened(kSlot, "marker");
  EXPECT_THAT(Carried(), ElementsAre(1));
}

TEST_F(SlotGateTest, AConnectionsEndLeavesWhatWasNeverSent) {
  Send(1);
  gate_->Opened(kSlot, "marker");
  Refuse(Why::kMoving);
  Send(2);
  EXPECT_THAT(Ids(gate_->Clear()), ElementsAre(1, 2));
  Send(3);
  EXPECT_THAT(opened_, ElementsAre(kSlot, kSlot)) << "the next server is asked anew";
}

}  // namespace
}  // namespace holdfast::redis
