// SPDX-License-Identifier: Apache-2.0
#include "server/loop/command_queue.h"

#include <algorithm>
#include <utility>

namespace holdfast::server {
namespace {

constexpr size_t kMaxSpare = 1024;

// A set is as many acquires as it has keys.
size_t WeightOf(const engine::Command& command) {
  const auto* set = std::get_if<engine::AcquireAll>(&command);
  return set == nullptr ? 1 : std::max<size_t>(set->keys.size(), 1);
}

}  // namespace

template <typename T>
T& CommandQueue::FindOrAdd(uint64_t id, std::list<T>& all, Index<T>& index, std::list<T>& spare) {
  const auto [it, is_new] = index.try_emplace(id);
  if (is_new) {
    MoveOneTo(all, spare);
    it->second = std::prev(all.end());
    it->second->id = id;
  }
  return *it->second;
}

template <typename T>
void CommandQueue::EndTurn(bool empty, std::list<T>& all, Index<T>& index, std::list<T>& spare) {
  const auto first = all.begin();
  if (!empty) return all.splice(all.end(), all, first);
  index.erase(first->id);
  if (spare.size() < kMaxSpare) {
    spare.splice(spare.end(), all, first);
  } else {
    all.erase(first);
  }
}

bool CommandQueue::IsFullFor(uint64_t lane) const {
  if (commands_ < max_commands_) return false;
  const auto it = lane_of_.find(lane);
  return it != lane_of_.end() && it->second->commands >= kPortion;
}

CommandQueue::Pushed CommandQueue::Push(Batch batch, bool always) {
  const uint64_t lane_id = batch.lane != 0 ? batch.lane : batch.channel;
  const std::lock_guard<std::mutex> lock(mutex_);
  if (!always && IsFullFor(lane_id)) return Pushed::kFull;
  const bool first = lanes_.empty();
  Lane& lane = FindOrAdd(lane_id, lanes_, lane_of_, spare_lanes_);
  Channel& channel = FindOrAdd(batch.channel, lane.channels, channel_of_, spare_channels_);
  MoveOneTo(channel.items, spare_items_);
  commands_ += batch.commands.size();
  lane.commands += batch.commands.size();
  channel.items.back().batch = std::move(batch);
  channel.items.back().next = 0;
  return first ? Pushed::kFirst : Pushed::kMore;
}

size_t CommandQueue::size() {
  const std::lock_guard<std::mutex> lock(mutex_);
  return commands_;
}

bool CommandQueue::Take(size_t max_commands, std::vector<Portion>& into) {
  into.clear();
  // What commands held on to is let go of where nobody waits for the lock.
  for (Item& item : taken_) item.batch = Batch();
  std::list<Item> surplus;
  const std::lock_guard<std::mutex> lock(mutex_);
  spare_items_.splice(spare_items_.end(), taken_);
  while (spare_items_.size() > kMaxSpare) {
    surplus.splice(surplus.end(), spare_items_, spare_items_.begin());
  }
  // Where fewer are taken than the lanes have portions, each has a smaller one rather than later.
  const size_t portion =
      std::clamp<size_t>(max_commands / std::max<size_t>(lanes_.size(), 1), 1, kPortion);
  for (size_t left = max_commands; left > 0 && !lanes_.empty();) {
    left -= std::min(left, TakePortion(std::min(left, portion), into));
  }
  return !lanes_.empty();
}

size_t CommandQueue::TakePortion(size_t max_commands, std::vector<Portion>& into) {
  Lane& lane = lanes_.front();
  size_t taken = 0;
  while (taken < max_commands && !lane.channels.empty()) {
    taken += TakeFrom(lane, max_commands - taken, into);
  }
  EndTurn(lane.channels.empty(), lanes_, lane_of_, spare_lanes_);
  return taken;
}

size_t CommandQueue::TakeFrom(Lane& lane, size_t max_commands, std::vector<Portion>& into) {
  Channel& channel = lane.channels.front();
  size_t taken = 0;
  while (taken < max_commands && !channel.items.empty()) {
    Item& item = channel.items.front();
    auto& commands = item.batch.commands;
    size_t count = 0;
    size_t weight = 0;
    while (taken + weight < max_commands && item.next + count < commands.size()) {
      weight += WeightOf(commands[item.next + count++]);
    }
    into.push_back({&item.batch, absl::MakeSpan(commands).subspan(item.next, count),
                    /*begins=*/item.next == 0, /*ends=*/item.next + count == commands.size()});
    item.next += count;
    commands_ -= count;
    lane.commands -= count;
    taken += std::max<size_t>(weight, 1);
    if (item.next == commands.size()) {
      taken_.splice(taken_.end(), channel.items, channel.items.begin());
    }
  }
  EndTurn(channel.items.empty(), lane.channels, channel_of_, spare_channels_);
  return taken;
}

void CommandQueue::Clear() {
  std::list<Item> taken;
  std::list<Lane> lanes;
  const std::lock_guard<std::mutex> lock(mutex_);
  taken.swap(taken_);
  lanes.swap(lanes_);
  lane_of_.clear();
  channel_of_.clear();
  commands_ = 0;
}

}  // namespace holdfast::server
