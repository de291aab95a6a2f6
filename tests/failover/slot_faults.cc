// SPDX-License-Identifier: Apache-2.0
//
// A scenario's changes to a cluster's hash slots.
#include <string>
#include <vector>

#include "src/store/redis/protocol/hash_slot.h"
#include "src/store/redis/protocol/key_layout.h"
#include "tests/failover/scenario.h"

namespace holdfast::failover {
namespace {

constexpr size_t kSlotsThatStay = 100;

}  // namespace

int Scenario::AnySlot() {
  const auto& in_use = checker_.InUse();
  if (in_use.empty()) return static_cast<int>(world_.Below(redis::kHashSlots));
  return redis::KeyLayout("holdfast:", 0, "any").SlotOf(world_.Pick(in_use)->acquire.hold.name);
}

std::vector<int> Scenario::MoveSlots(size_t from, size_t to, size_t except) {
  Server& source = servers_.PrimaryOf(from);
  Server& target = servers_.PrimaryOf(to);
  world_.Note("* slots move from ", source.host, " to ", target.host);
  std::vector<int> left;
  for (int slot = 0; slot < redis::kHashSlots; ++slot) {
    if (servers_.OwnerOf(slot) != from) continue;
    if (left.size() < except) {
      left.push_back(slot);
    } else {
      for (const auto& key : source.data.KeysOf(slot)) source.data.MoveTo(key, &target.data);
      servers_.OwnerOf(slot) = to;
    }
  }
  ++source.calls["migrate"];
  for (Server* server : {&source, &target}) servers_.OnWrite(*server);
  return left;
}

// Slots go to a new shard and return without their data, all while one daemon is paused.
void Scenario::RollBackNewShard() {
  world_.Count("rollback of a new shard");
  const size_t home = AnyShard();
  const size_t added = servers_.AddShard(replicas_);
  removed_shards_.insert(added);
  world_.Run(absl::Seconds(4));
  StartDaemon();
  world_.Run(world_.Millis(100, 200));
  daemons_.back()->process().Pause(absl::Seconds(5));
  MoveSlots(home, added, kSlotsThatStay);
  world_.Run(absl::Seconds(2));
  for (const auto& daemon : daemons_) {
    if (daemon == daemons_.back()) continue;
    daemon->AbandonLocks();  // so that no request opens their slots
    daemon->Drain();
  }
  Server& detour = servers_.PrimaryOf(added);
  detour.data = {};
  ++detour.calls["flushall"];
  MoveSlots(added, home, 0);
  world_.Run(max_lease_);
  for (const auto& daemon : daemons_) daemon->Undrain();
}

// It gets most of another shard's slots, and loses their data before any daemon has seen it.
void Scenario::AddShardThatLosesData() {
  world_.Count("new shard");
  const size_t source_shard = AnyShard();
  const size_t added = servers_.AddShard(replicas_);
  world_.Run(world_.Millis(2000, 6000));
  StartDaemonThatKnowsNoSlot();
  if (world_.Chance(30)) daemons_.back()->process().Pause(world_.Millis(500, 2000));
  const std::vector<int> left = MoveSlots(source_shard, added, kSlotsThatStay);
  Server& target = servers_.PrimaryOf(added);
  if (world_.Chance(50)) {
    servers_.Kill(target);
    servers_.Restart(target, {});
  } else {
    target.data = {};
    ++target.calls["flushall"];
  }
  servers_.OnWrite(target);
  // A daemon may then first see the node as the target of a migration.
  if (world_.Chance(50)) BeginMigration(left.front(), added);
  world_.Run(max_lease_);
}

// CONFIG RESETSTAT follows a flush, and leaves the statistics as an earlier reset left them.
void Scenario::HideFlush() {
  world_.Count("hidden flush");
  const size_t shard = AnyShard();
  Server& primary = servers_.PrimaryOf(shard);
  primary.calls = {{"config|resetstat", 1}};
  world_.Run(2 * max_lease_ + absl::Seconds(5));
  StartDaemonThatKnowsNoSlot();
  world_.Note("* flush and reset of ", primary.host);
  primary.data = {};
  const bool is_polled = world_.Chance(50);  // so often that the count of INFO calls does not fall
  primary.calls = {{"config|resetstat", 1}, {"info", is_polled ? primary.calls["info"] : 0}};
  servers_.OnWrite(primary);
  const size_t target = AnyShard();
  if (target != shard && world_.Chance(50)) {
    MoveSlots(shard, target, is_polled || world_.Chance(50) ? kSlotsThatStay : 0);
  }
  world_.Run(max_lease_);
}

void Scenario::MigrateSlot() {
  const size_t target = AnyShard();
  for (size_t i = 1 + world_.Below(4); i > 0; --i) BeginMigration(AnySlot(), target);
}

void Scenario::BeginMigration(int slot, size_t target_shard) {
  ever_migrated_.insert(slot);
  if (migrating_.insert(slot).second) StepMigration(slot, target_shard);
}

// One command of the migration. After a failover on either side, the operator begins again.
void Scenario::StepMigration(int slot, size_t target_shard) {
  const size_t source_shard = servers_.OwnerOf(slot);
  if (source_shard == target_shard || source_shard == Servers::kNoShard) return;
  Server& source = servers_.PrimaryOf(source_shard);
  Server& target = servers_.PrimaryOf(target_shard);
  const std::vector<std::string> keys = source.data.KeysOf(slot);
  absl::Duration pause = world_.Millis(1, world_.Chance(80) ? 10 : 1500);
  if (!source.running || !target.running) {
    pause = absl::Seconds(2);
  } else if (source.migrating[slot] != &target || !target.importing.contains(slot)) {
    world_.Note("* slot ", slot, " begins to move from ", source.host, " to ", target.host);
    source.migrating[slot] = &target;
    target.importing[slot] = &source;
    for (Server* server : {&source, &target}) ++server->calls["cluster|setslot"];
  } else if (!keys.empty()) {
    source.data.MoveTo(world_.Pick(keys), &target.data);
    ++source.calls["migrate"];
    for (Server* server : {&source, &target}) servers_.OnWrite(*server);
  } else {
    world_.Note("* slot ", slot, " has moved");
    source.migrating.erase(slot);
    target.importing.erase(slot);
    for (Server* server : {&source, &target}) ++server->calls["cluster|setslot"];
    servers_.OwnerOf(slot) = target_shard;
    migrating_.erase(slot);
    return;
  }
  world_.After(pause, [=, this] { StepMigration(slot, target_shard); });
}

// A whole shard is lost, and another one gets its slots without their data (FORGET and ADDSLOTS).
void Scenario::ReassignSlots() {
  if (!removed_shards_.empty() || !migrating_.empty()) return;
  const size_t lost = AnyShard();
  removed_shards_.insert(lost);
  servers_.Kill(servers_.PrimaryOf(lost));
  for (Server* replica : servers_.OthersOf(lost)) servers_.Kill(*replica);
  // Then no daemon may be left that has used one of the lost slots.
  if (world_.Chance(50)) {
    AnyDaemon().Exit(/*cleanly=*/false);
    StartDaemon();
  }
  const auto assign = [this](size_t from, size_t to) {
    for (int slot = 0; slot < redis::kHashSlots; ++slot) {
      if (servers_.OwnerOf(slot) == from) servers_.OwnerOf(slot) = to;
    }
  };
  world_.Run(world_.Millis(0, 1500));
  assign(lost, Servers::kNoShard);
  world_.Run(world_.Millis(0, 500));
  const size_t heir = AnyShard();
  world_.Note("* ", servers_.PrimaryOf(heir).host, " gets the lost slots");
  assign(Servers::kNoShard, heir);
  ++servers_.PrimaryOf(heir).calls["cluster|addslotsrange"];
}

}  // namespace holdfast::failover
