// SPDX-License-Identifier: Apache-2.0
//
// Makes retries by `command_id` safe. It knows which commands are in progress, and remembers the
// response to each command that had an effect.
//
//  * A response is kept for kCommandMemory, within the limits kRememberedCommands and
//    kRememberedBytes. The response that granted a hold is pinned: it stays for as long as the hold
//    lives. That needs a hold of a session, and room (MayPin, Holds::Pin).
//  * After that a fingerprint (a hash of the command's log key) stays, for at most the newest
//    kForgottenCommands. It is enough to refuse to run the command again.
//  * A command without effect, such as an acquire of a busy key, leaves nothing. It may run again
//    under the same id.
//
// A digest of its fields tells a retry from a different command with the same id.
#pragma once

#include <cstdint>
#include <deque>
#include <variant>
#include <vector>

#include "src/base/clock.h"
#include "src/base/large_map.h"
#include "src/engine/api/events.h"
#include "src/engine/support/environment.h"

namespace holdfast::engine {

// A response, with the time from which its durations count.
struct LoggedAnswer {
  std::variant<Grant, AllGranted, RenewAnswer, ReleaseAnswer> answer;
  BootTime sent;               // AllGranted: the `waited` of each grant counts from here
  LocalId hold = 0;            // of a Grant or RenewAnswer in a session
  std::vector<LocalId> holds;  // of an AllGranted in a session
};

// The record that will respond to a command in progress. One field is set.
struct InProgress {
  LocalId waiter = 0;    // an Acquire
  LocalId set = 0;       // an AcquireAll
  LocalId release = 0;   // a Release: ReleaseOne::id
  uint64_t renewal = 0;  // a Renew: the id of its store request
};

class CommandLog {
 public:
  // What the log knows of a command. New: nothing. Forgotten: it has run, and only its fingerprint
  // is left. Mismatch: a different command has used its id.
  struct New {};
  struct Forgotten {};
  struct Mismatch {};
  using Found = std::variant<New, InProgress, LoggedAnswer, Forgotten, Mismatch>;

  // The log key of an Acquire: the `key` by which the methods below find the command. `scope`
  // identifies the caller (Retries::ScopeOf), so that no caller gets the response of another.
  static SharedText Key(absl::string_view scope, const KeyName& name, absl::string_view command_id);
  // The log key of a Release or Renew.
  static SharedText ClaimKey(absl::string_view hold_id, absl::string_view owner,
                             const KeyName& name, absl::string_view command_id);
  // The log key of an AcquireAll.
  static SharedText SetKey(absl::string_view scope, absl::string_view ns,
                           absl::string_view command_id);

  Found Find(const SharedText& key, uint64_t digest, BootTime now);
  void Begin(const SharedText& key, uint64_t digest, InProgress in_progress);
  // The command had no effect, so it may run again. Does nothing if it has a response.
  void Abandon(const SharedText& key);
  // The command's effect is unknown, so it must not run again.
  void GiveUp(const SharedText& key);
  // The command had an effect. A `pinned` response is kept until Unpin.
  void Finish(const SharedText& key, LoggedAnswer answer, bool pinned, BootTime now);
  void Unpin(const SharedText& key, BootTime now);
  // Whether there is room for another pinned response.
  bool MayPin() const { return pinned_bytes_ < limits::kRememberedBytes; }
  // A retry has received the response.
  void NoteReplayed(const SharedText& key);
  // Forgets a command whose effect is about to be undone, so that it may run again. False if the
  // effect must stay: a retry has received the response, or the log no longer has the command.
  bool Undo(const SharedText& key);

  size_t size() const { return entries_.size(); }

 private:
  struct Entry {
    uint64_t digest = 0;
    std::variant<InProgress, LoggedAnswer> state;
    bool pinned = false;
    bool replayed = false;
    uint64_t run = 0;  // tells the runs of one command apart
  };
  struct Ended {
    SharedText key;
    uint64_t run = 0;
    BootTime at;
    size_t bytes = 0;
  };

  static size_t BytesOfEntry(const SharedText& key, const Entry& entry);
  // Starts the entry's kCommandMemory.
  void NoteEnded(const SharedText& key, const Entry& entry, BootTime now);
  void Evict(BootTime now);
  void AddFingerprint(const SharedText& key);

  LargeMap<SharedText, Entry> entries_;
  std::deque<Ended> ended_;  // oldest first
  size_t ended_bytes_ = 0;
  size_t pinned_bytes_ = 0;
  uint64_t last_run_ = 0;
  // Two generations: when the first is full, it replaces the second.
  LargeSet<uint64_t> fingerprints_;
  LargeSet<uint64_t> older_fingerprints_;
};

}  // namespace holdfast::engine
