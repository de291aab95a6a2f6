// SPDX-License-Identifier: Apache-2.0
//
// What makes retries by command_id safe: which commands are under way, and what
// was answered to those that had an effect.
//
//  * An answer is kept for kCommandMemory after the command ended, but at most
//    for the kRememberedCommands newest, and so many of them that they fit
//    kRememberedBytes; one that a live hold came from is kept as long as the
//    hold lives.
//  * Of what was forgotten a fingerprint stays (the newest kForgottenCommands):
//    enough to refuse to run it again.
//  * A command without effect (an error, a busy key) leaves nothing: it may be
//    run again under the same id.
//
// Keys are made with Key(); a command that comes again with other contents is
// told apart by its digest.
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <variant>

#include "src/base/clock.h"
#include "src/base/large_map.h"
#include "src/engine/api/commands.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

// An answer, with the time that its durations count from.
struct LoggedAnswer {
  std::variant<Grant, AllGranted, RenewAnswer, ReleaseAnswer> answer;
  BootTime sent;               // AllGranted: from where the `waited` of each grant counts
  LocalId hold = 0;            // Grant or RenewAnswer of a session
  std::vector<LocalId> holds;  // AllGranted of a session
};

// Who will answer a command that is under way.
struct UnderWay {
  LocalId waiter = 0;    // an acquire
  LocalId set = 0;       // an AcquireAll
  LocalId release = 0;   // a release
  uint64_t renewal = 0;  // the store request of a renewal
};

class CommandLog {
 public:
  struct New {};
  struct Forgotten {};
  struct Mismatch {};
  using Found = std::variant<New, UnderWay, LoggedAnswer, Forgotten, Mismatch>;

  // scope: who asks, so that nobody is answered with what another got: a session on its stream, or
  // ScopeOf a call.
  static SharedText Key(absl::string_view scope, const KeyName& name, absl::string_view command_id);
  // Of a release or renewal.
  static SharedText ClaimKey(absl::string_view hold_id, absl::string_view owner,
                             const KeyName& name, absl::string_view command_id);
  // Of an AcquireAll.
  static SharedText SetKey(absl::string_view scope, absl::string_view ns,
                           absl::string_view command_id);

  Found Find(const SharedText& key, uint64_t digest, BootTime now);
  void Begin(const SharedText& key, uint64_t digest, UnderWay under_way);
  // It had no effect: it may be run again. Nothing happens to one that is answered.
  void Abandon(const SharedText& key);
  // Nobody knows whether it had an effect: it is not run again.
  void GiveUp(const SharedText& key);
  // It had an effect. `pinned`: kept until Unpin, because its hold lives.
  void Finish(const SharedText& key, LoggedAnswer answer, bool pinned, BootTime now);
  void Unpin(const SharedText& key, BootTime now);
  // Whether there is room for one more that is pinned.
  bool MayPin() const { return pinned_bytes_ < limits::kRememberedBytes; }
  // Its answer was given to a retry.
  void NoteRetold(const SharedText& key);
  // Its effect is undone, so it may be run again. False: it was retold, or is not known any more,
  // and must not be undone.
  bool Undo(const SharedText& key);

  size_t size() const { return entries_.size(); }

 private:
  struct Entry {
    uint64_t digest = 0;
    std::variant<UnderWay, LoggedAnswer> state;
    bool pinned = false;
    bool retold = false;
    uint64_t run = 0;  // of the command, as it may be run again
  };
  struct Ended {
    SharedText key;
    uint64_t run = 0;
    BootTime at;
    size_t bytes = 0;
  };

  static size_t BytesOfEntry(const SharedText& key, const Entry& entry);
  // From now on it is kept for kCommandMemory at most.
  void NoteEnded(const SharedText& key, const Entry& entry, BootTime now);
  void Forget(BootTime now);
  void Remember(const SharedText& key);

  LargeMap<SharedText, Entry> entries_;
  std::deque<Ended> ended_;  // oldest first
  size_t ended_bytes_ = 0;
  size_t pinned_bytes_ = 0;
  uint64_t last_run_ = 0;
  // Two generations: when the younger is full it becomes the older.
  LargeSet<uint64_t> fingerprints_;
  LargeSet<uint64_t> older_fingerprints_;
};

}  // namespace holdfast::engine
