// SPDX-License-Identifier: Apache-2.0
//
// Keeps the script calls to one server of a cluster in order, hash slot by hash slot, even if some
// have to be repeated or redirected. One slot's delay does not hold up the others.
//
// Any call but an inspection needs its slot's marker, the stored value by which a script detects
// lost data. Opening the slot reads it (scripts/failover/open_slot.lua). A call is sent at once if
// the marker is known and no earlier call waits. Otherwise the slot's calls wait:
//  * until the slot has been opened;
//  * until its migration is over, or the cluster is up again;
//  * if it has moved, until those in flight have their responses. They then go to the slot's new
//    server in their original order.
//
// Everything happens on the loop's thread.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/base/clock.h"
#include "src/store/redis/protocol/key_layout.h"
#include "src/store/redis/scripting/pipeline.h"
#include "src/store/uv_timer.h"

namespace holdfast::redis {

// Removes the requests that need only their lock's key, and so can go on while the slot migrates:
// renewals and takeovers. Resets `command` if it had no others.
std::vector<StoreRequest> TakeLockOnly(std::unique_ptr<Command>& command);

class SlotGate {
 public:
  using Commands = std::vector<std::unique_ptr<Command>>;
  // Why a call was not carried out: the marker differs, the slot is being moved, the cluster is
  // down, or the slot is at another server.
  enum class Why { kMarker, kMoving, kDown, kElsewhere };

  class Host {
   public:
    virtual ~Host() = default;
    // Sends the call. Done() or NotDone() follows, unless Clear() comes first.
    virtual void Carry(std::unique_ptr<Command> command) = 0;
    // Opens the slot's marker. Opened() or NotOpened() follows, unless Clear() comes first.
    virtual void OpenSlot(int slot) = 0;
    // The slot is at another server, which has to get these calls.
    virtual void HandOver(int slot, Commands commands) = 0;
    // The slot has been migrating, or the cluster down, for too long.
    virtual void GiveUp(Commands commands, Why why) = 0;
  };

  SlotGate(const KeyLayout& layout, uv_loop_t* loop, const Clock& clock, Host* host)
      : layout_(layout), clock_(clock), host_(*host), timer_(loop, [this] { OnTimer(); }) {}

  // `command->slot` is set.
  void Send(std::unique_ptr<Command> command);

  // The outcome of a call in flight.
  void Done(int slot);
  void NotDone(std::unique_ptr<Command> command, Why why);
  void NotDone(int slot, Why why);  // the call is not repeated

  // Opens the slot before a call needs it.
  void Open(int slot);
  void Opened(int slot, std::string marker);
  void NotOpened(int slot, Why why);
  // The host cannot open it yet. It is asked again even if no call waits, because a daemon that has
  // missed the slot's move relies on the stored grace period.
  void PostponeOpening(int slot);
  // Applies TakeLockOnly() to the calls that wait for the slot to be opened.
  std::vector<StoreRequest> TakeWaitingLockOnly(int slot);
  // Opening has failed for another reason. Removes all calls, which the host has to fail.
  Commands TakeWaiting(int slot);

  // The slot is at another server. HandOver() follows, from within this call if nothing is in
  // flight.
  void Leave(int slot);
  // The markers have to be opened again before their next use.
  void CloseAll();
  void Close(int slot);

  // The connection has ended. Returns the calls that were waiting.
  Commands Clear();

  bool IsMoving(int slot) const;
  // Whether calls have waited for a migration since `time` or longer.
  bool HasWaitedForMoveSince(BootTime time) const;
  // Only for a slot that has had a call.
  const std::string& MarkerOf(int slot) const { return slots_.at(slot)->marker; }
  const KeyLayout& LayoutOf(int slot) const { return slots_.at(slot)->layout; }

 private:
  struct Slot {
    explicit Slot(KeyLayout names) : layout(std::move(names)) {}
    const KeyLayout layout;
    std::string marker;  // empty: not known
    bool opening = false;
    bool postponed = false;
    std::optional<Why> pauses;  // kMoving or kDown: the calls are retried later
    bool elsewhere = false;
    size_t in_flight = 0;
    Commands refused;  // not carried out by the last attempt, which may be to open the slot
    std::deque<std::unique_ptr<Command>> waiting;
    BootTime pauses_since;
    BootTime retry_at;
    absl::Duration pause;

    bool flows() const {
      return !opening && !pauses && !elsewhere && refused.empty() && waiting.empty();
    }
  };

  Slot& At(int slot);
  void Carry(Slot& slot, std::unique_ptr<Command> command);
  void Note(int number, Why why);
  // Takes the slot's next step, once it has nothing in flight.
  void Advance(int number);
  Commands TakeAll(Slot& slot);
  void OnTimer();

  const KeyLayout& layout_;
  const Clock& clock_;
  Host& host_;
  UvTimer timer_;
  absl::flat_hash_map<int, std::unique_ptr<Slot>> slots_;
  std::set<int> pausing_;
};

}  // namespace holdfast::redis
