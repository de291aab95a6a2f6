// SPDX-License-Identifier: Apache-2.0
//
// The queue from many threads into the engine's. The lanes (all that comes over one connection,
// say) take turns, so that what one of them floods the queue with is no longer in front of
// another's next command than one portion. Within a lane its channels take turns; each is first in,
// first out.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <mutex>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/types/span.h"
#include "server/loop/engine_loop.h"

namespace holdfast::server {

class CommandQueue {
 public:
  enum class Pushed {
    kFirst,  // the queue was empty: wake the reader
    kMore,   // the reader knows, or has been woken already
    kFull,   // not taken
  };
  // Commands of one channel, in order. What it points to is the queue's, until the next Take.
  struct Portion {
    Batch* batch = nullptr;
    absl::Span<engine::Command> commands;  // of that batch; none: it was empty
    bool begins = false;                   // the first of its batch
    bool ends = false;                     // the last
  };

  // How many commands of a lane are taken before the next lane's turn.
  static constexpr size_t kPortion = 16;

  // `max_commands` bounds what waits. Where it is reached, a lane of which less than a portion
  // waits still has its next batch taken: who did not fill the queue is not refused for it.
  explicit CommandQueue(size_t max_commands) : max_commands_(max_commands) {}
  CommandQueue(const CommandQueue&) = delete;
  CommandQueue& operator=(const CommandQueue&) = delete;

  // Any thread. `always` takes the batch even when the queue is full.
  Pushed Push(Batch batch, bool always);

  // How many commands wait.
  size_t size();

  // The reader: takes up to `max_commands` (a set counts as one for each key, and is never parted),
  // portions in turn. What the last call gave is worked off
  // and forgotten. True: there is more, of which nobody is woken.
  bool Take(size_t max_commands, std::vector<Portion>& into);

  // The reader, at its end: forgets everything.
  void Clear();

 private:
  struct Item {
    Batch batch;
    size_t next = 0;  // of its commands: the first that was not taken
  };
  struct Channel {
    uint64_t id = 0;
    std::list<Item> items;  // never empty
  };
  struct Lane {
    uint64_t id = 0;
    size_t commands = 0;
    std::list<Channel> channels;  // in the order of their turns; never empty
  };
  template <typename T>
  using Index = absl::flat_hash_map<uint64_t, typename std::list<T>::iterator>;

  bool IsFullFor(uint64_t lane) const;
  // Takes one portion of the lane in front, and puts the lane behind the others. Answers how many
  // commands that was, which the last set may make more than `max_commands`.
  size_t TakePortion(size_t max_commands, std::vector<Portion>& into);
  // The same of the channel in front of a lane.
  size_t TakeFrom(Lane& lane, size_t max_commands, std::vector<Portion>& into);
  // The one of that id: if there is none, a new one behind the others.
  template <typename T>
  static T& FindOrAdd(uint64_t id, std::list<T>& all, Index<T>& index, std::list<T>& spare);
  // The first has had its turn: behind the others with it, or away if it is `empty`.
  template <typename T>
  static void EndTurn(bool empty, std::list<T>& all, Index<T>& index, std::list<T>& spare);
  // A list node for one more, used before if there is one.
  template <typename T>
  static void MoveOneTo(std::list<T>& to, std::list<T>& spare) {
    if (spare.empty()) spare.emplace_back();
    to.splice(to.end(), spare, spare.begin());
  }

  const size_t max_commands_;
  std::list<Item> taken_;  // the reader's: those whose last portion the last Take gave

  std::mutex mutex_;
  // Guarded by mutex_.
  std::list<Lane> lanes_;  // in the order of their turns
  Index<Lane> lane_of_;
  Index<Channel> channel_of_;
  std::list<Item> spare_items_;  // kept for their memory, as many as one Take can use
  std::list<Lane> spare_lanes_;
  std::list<Channel> spare_channels_;
  size_t commands_ = 0;
};

}  // namespace holdfast::server
