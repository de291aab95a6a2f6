// SPDX-License-Identifier: Apache-2.0
//
// The agenda is the list of follow-up work for the engine's current input (a command, a store
// response or a timer). A part that changes a key or a session notes that here, instead of calling
// the higher part that must react (parts.h has their order). The engine completes the agenda before
// it takes the next input.
//
// So calls go only from higher parts to lower ones, and no record is deleted while a caller further
// up the stack still uses it.
#pragma once

#include <deque>
#include <utility>
#include <vector>

#include "src/engine/api/events.h"
#include "src/engine/records/key.h"
#include "src/engine/support/environment.h"

namespace holdfast::engine {

class Agenda {
 public:
  // A key that needs attention, with the reasons that were noted.
  struct DueKey {
    Key* key = nullptr;  // null: no key is due
    bool may_be_free = false;
    bool head_gone = false;  // its first waiter has left
  };

  // The key's requests, holds or waiters have changed. Its next request may be ready to send, or
  // its record may no longer be needed.
  void NoteChange(Key& key) { Mark(key); }
  // The key may be free, so its first waiter should try.
  void NoteMayBeFree(Key& key) { Mark(key).may_be_free = true; }
  // The first waiter has left, and the next one may never have tried.
  void NoteHeadGone(Key& key) { Mark(key).head_gone = true; }
  // Cancels the last two notes, because an attempt that was made after them is on its way.
  static void NoteTried(Key& key) {
    KeyAgenda& marks = key.mutable_agenda_marks();
    marks.may_be_free = marks.head_gone = false;
  }
  // Removes and returns the key that was noted first.
  DueKey TakeKey() {
    if (keys_.empty()) return {};
    Key* const key = keys_.front();
    keys_.pop_front();
    const KeyAgenda due = std::exchange(key->mutable_agenda_marks(), {});
    return {key, due.may_be_free, due.head_gone};
  }

  // A hold has ended, of a session that may have no reason to stay without holds: one that is being
  // closed, has no stream, or serves one HTTP hold.
  void NoteSessionMayEnd(LocalId session) { sessions_.push_back(session); }
  bool has_sessions() const { return !sessions_.empty(); }
  std::vector<LocalId> TakeSessions() { return std::exchange(sessions_, {}); }

  // The responses to the acquires that make up an AcquireAll, oldest first.
  std::deque<Reply>& set_responses() { return set_responses_; }
  const std::deque<Reply>& set_responses() const { return set_responses_; }

 private:
  KeyAgenda& Mark(Key& key) {
    KeyAgenda& marks = key.mutable_agenda_marks();
    if (!std::exchange(marks.listed, true)) keys_.push_back(&key);
    return marks;
  }

  std::deque<Key*> keys_;
  std::vector<LocalId> sessions_;
  std::deque<Reply> set_responses_;
};

}  // namespace holdfast::engine
