// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/slot_gate.h"

#include <algorithm>
#include <utility>

namespace holdfast::redis {
namespace {

// Between two attempts. Most slots are moved within milliseconds, as they have few keys.
constexpr absl::Duration kFirstPause = absl::Milliseconds(2);
constexpr absl::Duration kLongestPause = absl::Milliseconds(50);
// How long a call waits for its slot. Most failovers take longer.
constexpr absl::Duration kGateTimeout = absl::Seconds(2);

bool NeedsSlot(const StoreRequest& request) {
  const auto* const acquire = std::get_if<AcquireOp>(&request.op);
  return acquire != nullptr ? !acquire->is<operation::TakeOver>()
                            : !std::holds_alternative<RenewOp>(request.op);
}

}  // namespace

std::vector<StoreRequest> TakeLockOnly(std::unique_ptr<Command>& command) {
  std::vector<StoreRequest> taken;
  for (StoreRequest& request : std::exchange(command->requests, {})) {
    (NeedsSlot(request) ? command->requests : taken).push_back(std::move(request));
  }
  if (!taken.empty() && command->requests.empty()) command.reset();
  return taken;
}

SlotGate::Slot& SlotGate::At(int number) {
  std::unique_ptr<Slot>& slot = slots_[number];
  if (slot == nullptr) slot = std::make_unique<Slot>(layout_.OfSlot(number));
  return *slot;
}

void SlotGate::Send(std::unique_ptr<Command> command) {
  const int number = command->slot;
  Slot& slot = At(number);
  // An inspection needs no marker.
  const bool ready = !slot.marker.empty() || command->script == Script::kInspect;
  if (ready && slot.flows()) return Carry(slot, std::move(command));
  slot.waiting.push_back(std::move(command));
  Advance(number);
}

void SlotGate::Carry(Slot& slot, std::unique_ptr<Command> command) {
  ++slot.in_flight;
  host_.Carry(std::move(command));
}

void SlotGate::Done(int number) {
  Slot& slot = At(number);
  --slot.in_flight;
  slot.pause = absl::ZeroDuration();
  Advance(number);
}

void SlotGate::NotDone(std::unique_ptr<Command> command, Why why) {
  const int number = command->slot;
  command->Leave();  // so that it does not hold up other slots' calls
  At(number).refused.push_back(std::move(command));
  NotDone(number, why);
}

void SlotGate::NotDone(int number, Why why) {
  --At(number).in_flight;
  Note(number, why);
  Advance(number);
}

void SlotGate::Note(int number, Why why) {
  Slot& slot = At(number);
  if (why == Why::kMarker) slot.marker.clear();
  if (why == Why::kElsewhere) slot.elsewhere = true;
  if ((why != Why::kMoving && why != Why::kDown) || slot.pauses) return;
  pausing_.insert(number);
  const BootTime now = clock_.Now();
  if (slot.pause == absl::ZeroDuration()) slot.pauses_since = now;
  slot.pause = std::clamp(slot.pause * 2, kFirstPause, kLongestPause);
  slot.pauses = why;
  slot.retry_at = now + slot.pause;
  if (!timer_.active()) timer_.Start(kFirstPause);
}

void SlotGate::Open(int number) {
  Slot& slot = At(number);
  if (!slot.marker.empty() || slot.opening || slot.elsewhere || slot.in_flight > 0) return;
  slot.opening = true;
  host_.OpenSlot(number);
}

void SlotGate::Opened(int number, std::string marker) {
  Slot& slot = At(number);
  slot.opening = false;
  slot.marker = std::move(marker);
  Advance(number);
}

void SlotGate::NotOpened(int number, Why why) {
  Slot& slot = At(number);
  slot.opening = false;
  Note(number, why);
  Advance(number);
}

void SlotGate::PostponeOpening(int number) {
  At(number).postponed = true;
  NotOpened(number, Why::kMoving);
}

SlotGate::Commands SlotGate::TakeWaiting(int number) {
  Slot& slot = At(number);
  slot.opening = false;
  return TakeAll(slot);
}

std::vector<StoreRequest> SlotGate::TakeWaitingLockOnly(int number) {
  Slot& slot = At(number);
  std::vector<StoreRequest> taken;
  for (std::unique_ptr<Command>& command : TakeAll(slot)) {
    for (StoreRequest& request : TakeLockOnly(command)) taken.push_back(std::move(request));
    if (command != nullptr) slot.refused.push_back(std::move(command));
  }
  return taken;
}

SlotGate::Commands SlotGate::TakeAll(Slot& slot) {
  Commands all = std::exchange(slot.refused, {});
  for (std::unique_ptr<Command>& command : slot.waiting) all.push_back(std::move(command));
  slot.waiting.clear();
  return all;
}

void SlotGate::Advance(int number) {
  Slot& slot = At(number);
  if (slot.in_flight > 0 || slot.opening) return;
  if (slot.elsewhere) {
    Commands all = TakeAll(slot);
    slots_.erase(number);
    return host_.HandOver(number, std::move(all));
  }
  if (slot.pauses) return;
  const bool owes_opening = std::exchange(slot.postponed, false) && slot.marker.empty();
  if (!owes_opening && slot.refused.empty() && slot.waiting.empty()) {
    slot.pause = absl::ZeroDuration();  // so that the next caller gets the whole timeout
    return;
  }
  if (slot.marker.empty()) {
    slot.refused = TakeAll(slot);
    slot.opening = true;
    return host_.OpenSlot(number);
  }
  for (std::unique_ptr<Command>& command : TakeAll(slot)) Carry(slot, std::move(command));
}

void SlotGate::Leave(int number) {
  At(number).elsewhere = true;
  Advance(number);
}

void SlotGate::CloseAll() {
  for (auto& [number, slot] : slots_) slot->marker.clear();
}

void SlotGate::Close(int number) {
  if (const auto it = slots_.find(number); it != slots_.end()) it->second->marker.clear();
}

SlotGate::Commands SlotGate::Clear() {
  Commands all;
  for (auto& [number, slot] : slots_) {
    for (std::unique_ptr<Command>& command : TakeAll(*slot)) all.push_back(std::move(command));
  }
  // The table's order differs between runs, and the failover search has to replay.
  std::ranges::stable_sort(all, {}, &Command::slot);
  slots_.clear();
  pausing_.clear();
  timer_.Stop();
  return all;
}

bool SlotGate::IsMoving(int number) const {
  const auto it = slots_.find(number);
  return it != slots_.end() && it->second->pauses == Why::kMoving;
}

bool SlotGate::HasWaitedForMoveSince(BootTime time) const {
  return std::ranges::any_of(pausing_, [&](int number) {
    return IsMoving(number) && slots_.at(number)->pauses_since <= time;
  });
}

void SlotGate::OnTimer() {
  const BootTime now = clock_.Now();
  for (const int number : std::vector<int>(pausing_.begin(), pausing_.end())) {
    Slot& slot = At(number);
    if (slot.pauses && slot.retry_at > now) continue;
    pausing_.erase(number);
    const Why why = std::exchange(slot.pauses, std::nullopt).value_or(Why::kMoving);
    if (slot.in_flight == 0 && now - slot.pauses_since > kGateTimeout) {
      // The slot may be back, so calls that have had no attempt get a timeout of their own.
      slot.pause = absl::ZeroDuration();
      host_.GiveUp(std::exchange(slot.refused, {}), why);
    }
    Advance(number);
  }
  if (!pausing_.empty() && !timer_.active()) timer_.Start(kFirstPause);
}

}  // namespace holdfast::redis
