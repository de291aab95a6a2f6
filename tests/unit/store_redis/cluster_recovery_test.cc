// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/cluster_recovery.h"

#include <gtest/gtest.h>

namespace holdfast::redis {
namespace {

// Primary "a" has the slots 0 to 99, and "b" 100 to 199.
class NewPrimary : public ::testing::Test {
 protected:
  NewPrimary() {
    const SlotMap map{{Slots(0, 99, "a"), Slots(100, 199, "b")}, {}};
    for (const SlotMap::Range& range : map.ranges) {
      topology_.nodes[ClusterTopology::KeyOf(range.primary)] =
          std::make_shared<NodeState>(range.primary, range.primary.id);
    }
    EXPECT_TRUE(recovery_.EndMap(topology_.AssignSlots(map), BootTime()).empty());
  }

  static SlotMap::Range Slots(int first, int last, const std::string& id) {
    return {first, last, {id, {id, 7000}}};
  }

  bool ByMigration(std::vector<SlotMap::Range> ranges) {
    return recovery_.GotSlotsByMigration("new", {std::move(ranges), {}});
  }

  ClusterTopology topology_;
  ClusterRecovery recovery_{&topology_, absl::Seconds(60), /*no_grace=*/false};
};

TEST_F(NewPrimary, GotSlotsByMigrationIfTheirSourcesRemain) {
  EXPECT_TRUE(ByMigration({Slots(0, 49, "a"), Slots(50, 149, "new"), Slots(150, 199, "b")}));
}

TEST_F(NewPrimary, MayBeAPromotedReplicaIfASourceHasNoSlotsLeft) {
  EXPECT_FALSE(ByMigration({Slots(0, 99, "a"), Slots(100, 199, "new")}));
  EXPECT_FALSE(ByMigration({Slots(0, 49, "a"), Slots(50, 199, "new")}));
}

TEST_F(NewPrimary, DidNotGetUnassignedSlotsByMigration) {
  EXPECT_FALSE(ByMigration({Slots(0, 99, "a"), Slots(100, 199, "b"), Slots(200, 200, "new")}));
}

TEST_F(NewPrimary, WasUnusedAtTheOlderOfTheLastMapAndEachPrimarysLastPoll) {
  const BootTime mapped_at = BootTime() + absl::Seconds(10);
  topology_.AssignSlots({{Slots(0, 99, "a"), Slots(100, 199, "b")}, {}, mapped_at});
  topology_.WithId("a")->activity.asked_at = mapped_at + absl::Seconds(1);
  EXPECT_EQ(topology_.CompleteAt(), mapped_at);
  topology_.WithId("b")->activity.asked_at = mapped_at - absl::Seconds(1);
  EXPECT_EQ(topology_.CompleteAt(), mapped_at - absl::Seconds(1));
}

using NoGrace = NewPrimary;

TEST_F(NoGrace, CoversOnlyTheFirstSecondsOfASlowStart) {
  ClusterRecovery recovery(&topology_, absl::Seconds(60), /*no_grace=*/true);
  NodeState& node = *topology_.WithId("a");
  const BootTime reached = BootTime() + absl::Hours(1);
  EXPECT_TRUE(recovery.SkipsGrace(reached));
  (void)recovery.OnNodeUp(node, reached);
  EXPECT_TRUE(recovery.SkipsGrace(reached + absl::Seconds(4)));

  const BootTime up = reached + absl::Seconds(12);
  (void)recovery.OnStoreUp(up);
  EXPECT_FALSE(recovery.SkipsGrace(up));
  EXPECT_EQ(recovery.PastOf(150, *topology_.WithId("b"), up).vouched, absl::Seconds(7));
}

using Redirect = NewPrimary;

TEST_F(Redirect, OutranksTheSlotMapOnlyUntilAMapAgrees) {
  const BootTime now = BootTime() + absl::Hours(1);
  NodeState* const former = topology_.WithId("a");
  NodeState* const target = topology_.WithId("b");
  target->up = true;
  topology_.Redirect(7, target->place.address, now);
  topology_.route(7).now = target;

  EXPECT_FALSE(topology_.Retarget(7, former, now)) << "the map is stale";
  EXPECT_FALSE(topology_.Retarget(7, target, now));
  EXPECT_TRUE(topology_.Retarget(7, former, now)) << "the slot has moved back";
  EXPECT_EQ(topology_.route(7).next, former);
}

class ShardThatAdmits : public NewPrimary {
 protected:
  ShardThatAdmits() {
    shard_.primary = &node_;
    shard_.SetRouted(true);
    EXPECT_TRUE(recovery_.OnStoreUp(now_).empty());
  }

  // Returns what remains of the grace period, by the last report.
  absl::Duration RefuseThenAdmit() {
    EXPECT_FALSE(recovery_.OnShardRefuses(node_, absl::Seconds(62), "", now_).empty());
    absl::Duration remaining = absl::InfiniteDuration();
    for (const auto& effect : recovery_.OnShardAdmits(shard_, now_ + absl::Seconds(1))) {
      if (const auto* const event = std::get_if<StoreEvent>(&effect)) remaining = event->remaining;
    }
    return remaining;
  }

  const BootTime now_ = BootTime() + absl::Hours(1);
  NodeState& node_ = *topology_.WithId("a");
  uint64_t last_repeat_id_ = 0;
  Shard shard_{{}, &last_repeat_id_};
};

TEST_F(ShardThatAdmits, EndsThePauseThatItCaused) {
  EXPECT_EQ(RefuseThenAdmit(), absl::ZeroDuration());
}

TEST_F(ShardThatAdmits, DoesNotEndTheGracePeriodOfItsSlots) {
  EXPECT_FALSE(recovery_.OnGrace(node_, absl::Seconds(60), "", now_).empty());
  EXPECT_EQ(RefuseThenAdmit(), absl::Seconds(59));
}

using CompleteShard = ShardThatAdmits;

TEST_F(CompleteShard, ReadsItsNodesRecordAtOnceIfThatHasFailedSoFar) {
  EXPECT_FALSE(recovery_.OnGrace(node_, absl::Seconds(60), "", now_).empty());
  EXPECT_TRUE(shard_.OnChecked({}, /*complete=*/true, now_));

  const ClusterRecovery::Effects effects = recovery_.OnShardComplete(shard_, now_);
  ASSERT_EQ(effects.size(), 2);
  EXPECT_EQ(std::get<ClusterRecovery::ToNode>(effects[0]).action,
            ClusterRecovery::ToNode::kReadRecord);
  EXPECT_TRUE(std::holds_alternative<ClusterRecovery::CheckShard>(effects[1]));
  EXPECT_EQ(node_.grace_until, now_ + absl::Seconds(60));
}

TEST_F(CompleteShard, DoesNotEndThePauseOfADaemonThatItHasNotAdmitted) {
  node_.history.OnRecord({}, {}, "0", /*unregistered=*/false, now_);
  topology_.WithId("b")->activity.asked_at = now_;
  EXPECT_FALSE(recovery_.OnShardRefuses(node_, absl::Seconds(62), "", now_).empty());
  EXPECT_TRUE(shard_.OnChecked({}, /*complete=*/true, now_));
  EXPECT_TRUE(recovery_.OnShardComplete(shard_, now_).empty());
  EXPECT_EQ(node_.grace_until, now_ + absl::Seconds(62));
}

TEST_F(CompleteShard, DoesNotPollWhileAnOlderDaemonMayRun) {
  EXPECT_FALSE(recovery_.OnGrace(node_, absl::Seconds(60), "", now_).empty());
  node_.history.OnRecord({}, {}, "0", /*unregistered=*/true, now_);
  EXPECT_TRUE(shard_.OnChecked({}, /*complete=*/true, now_));
  EXPECT_TRUE(recovery_.OnShardComplete(shard_, now_).empty());
}

}  // namespace
}  // namespace holdfast::redis
