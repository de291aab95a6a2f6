// SPDX-License-Identifier: Apache-2.0
//
// What has come to pass in this input and is somebody else's to act on. Lower parts note it here;
// the engine has it settled until nothing is left, before the input is over. So a part calls those
// below it only, and no record changes under the hands of whoever works on it.
#pragma once

#include <deque>
#include <utility>
#include <vector>

#include "src/engine/records/key.h"
#include "src/engine/support/callers.h"

namespace holdfast::engine {

class Agenda {
 public:
  struct DueKey {
    const Key* key = nullptr;  // null: there is none
    bool may_be_free = false;
    bool head_gone = false;
  };

  // Its steps, holds or waiters are others than before: the next step may go, or nothing needs the
  // record any more.
  void NoteChange(const Key& key) { Mark(key); }
  // Somebody may take it now: the first in line is to try.
  void NoteMayBeFree(const Key& key) { Mark(key).may_be_free = true; }
  // The first in line has gone, and the next one may never have tried.
  void NoteHeadGone(const Key& key) { Mark(key).head_gone = true; }
  // A try that has seen all of this is on its way.
  void NoteTried(const Key& key) {
    KeyAgenda& mark = key.agenda().mine();
    mark.may_be_free = mark.head_gone = false;
  }
  DueKey TakeKey() {
    if (keys_.empty()) return {};
    const Key* const key = keys_.front();
    keys_.pop_front();
    const KeyAgenda due = std::exchange(key->agenda().mine(), {});
    return {key, due.may_be_free, due.head_gone};
  }

  // A hold of a closing, disconnected or stationary session is over: it may have been the last.
  void NoteSessionMayEnd(LocalId session) { sessions_.push_back(session); }
  bool has_sessions() const { return !sessions_.empty(); }
  std::vector<LocalId> TakeSessions() { return std::exchange(sessions_, {}); }

  // Answers to the acquires of sets, oldest first.
  std::deque<Reply>& set_answers() { return set_answers_; }
  const std::deque<Reply>& set_answers() const { return set_answers_; }

 private:
  KeyAgenda& Mark(const Key& key) {
    KeyAgenda& mark = key.agenda().mine();
    if (!std::exchange(mark.listed, true)) keys_.push_back(&key);
    return mark;
  }

  std::deque<const Key*> keys_;
  std::vector<LocalId> sessions_;
  std::deque<Reply> set_answers_;
};

}  // namespace holdfast::engine
