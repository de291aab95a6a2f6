// SPDX-License-Identifier: Apache-2.0
//
// The script calls to one server of a cluster, slot by slot. A call goes on at once where its
// slot's marker is known. Else those of the slot wait: until it has been opened, until it has come
// to the other server while it is moved, or until all that are in flight are answered, so that they
// go on to the server that has it now in the order in which they were sent.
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

class SlotGate {
 public:
  using Commands = std::vector<std::unique_ptr<Command>>;
  // Why a call was not carried out: the marker is another one, the slot is being moved, the cluster
  // is down, or the slot is elsewhere.
  enum class Why { kMarker, kMoving, kDown, kElsewhere };

  class Host {
   public:
    virtual ~Host() = default;
    // The call goes out. Its answer is told by Done() or NotDone(), unless Clear() comes first.
    virtual void Carry(std::unique_ptr<Command> command) = 0;
    // Looks at the slot's marker. Opened() follows, or NotOpened(), unless Clear() comes first.
    virtual void OpenSlot(int slot) = 0;
    // The slot is at another server, and so is the turn of these.
    virtual void HandOver(int slot, Commands commands) = 0;
    // The slot has been on the move, or the cluster down, for too long.
    virtual void GiveUp(Commands commands, Why why) = 0;
  };

  SlotGate(const KeyLayout& layout, uv_loop_t* loop, const Clock& clock, Host* host)
      : layout_(layout), clock_(clock), host_(*host), timer_(loop, [this] { OnTimer(); }) {}

  // `command` says its slot.
  void Send(std::unique_ptr<Command> command);

  // Of one in flight: it was carried out, or not.
  void Done(int slot);
  void NotDone(std::unique_ptr<Command> command, Why why);
  void NotDone(int slot, Why why);  // and is to be forgotten

  // Before anybody asks for it.
  void Open(int slot);
  void Opened(int slot, std::string marker);
  void NotOpened(int slot, Why why);
  // Those that wait for the slot to be opened.
  Commands TakeRenewals(int slot);
  // With another reason, which is for the host to tell them.
  Commands TakeWaiting(int slot);

  // The slot is at another server. HandOver() follows, from within this call where nothing is in
  // flight.
  void Leave(int slot);
  // The markers are to be looked at anew.
  void CloseAll();
  void Close(int slot);

  // The connection is over. Answers what never went out.
  Commands Clear();

  bool IsMoving(int slot) const;
  // Of a slot that a call is about.
  const std::string& MarkerOf(int slot) const { return slots_.at(slot)->marker; }
  const KeyLayout& LayoutOf(int slot) const { return slots_.at(slot)->layout; }

 private:
  struct Slot {
    explicit Slot(KeyLayout names) : layout(std::move(names)) {}
    const KeyLayout layout;
    std::string marker;  // empty: not known
    bool opening = false;
    std::optional<Why> pauses;  // kMoving or kDown: it is asked again later
    bool elsewhere = false;
    size_t in_flight = 0;
    Commands refused;  // were in flight and not carried out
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
  // What comes next for a slot of which nothing is in flight.
  void GoOn(int number);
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
