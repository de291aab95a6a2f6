// SPDX-License-Identifier: Apache-2.0
//
// The commands of a session that have had no answer yet. When the stream breaks
// nobody knows whether the daemon has heard them. So each goes out again on the
// next one, under its command_id, by which the daemon knows it: it keeps its
// place in line, or gets the answer that was lost.
//
// Also those that nobody waits for any more: what such an acquire got has to be
// given back, and a release has to be done.
//
// Pure: time is handed in. Threading: none.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "holdfast/v1/session.pb.h"
#include "src/base/clock.h"

namespace holdfast::client {

bool IsAcquire(const v1::SessionCommand& command);
// 0 unless it is an acquire.
absl::Duration WaitOf(const v1::SessionCommand& command);
// Takes time that has passed off the wait of an acquire. Other commands stay as they are.
void ShortenWait(absl::Duration over, v1::SessionCommand& command);
// Whether it is an acquire with a minimum hold.
bool HasMinHold(const v1::SessionCommand& command);

class CommandBook {
 public:
  // Up to this many keep their request ids in a resume: a stream allows as many gaps.
  static constexpr size_t kMost = 1000;

  using Done = std::function<void(const absl::Status&)>;

  struct Entry {
    v1::SessionCommand command;
    BootTime begun;
    std::optional<BootTime> sent;  // when it last was; nullopt: not yet
    bool again = false;            // that was not the first time
    bool delayed = false;          // it waited for a resume
    bool awaited = true;           // somebody waits for the answer
    int reissues = 0;
    std::optional<v1::SessionReply> reply;
    Done done;  // of a release that is not awaited; may be null
  };

  // `id_prefix`: such as nobody else has; makes the command_ids of commands that have none. Empty:
  // they get none, because nothing is ever sent again.
  explicit CommandBook(std::string id_prefix) : id_prefix_(std::move(id_prefix)) {}

  // For what needs no entry: pings and cancels.
  uint64_t NewRequestId() { return ++last_request_id_; }
  // Answers the request id.
  uint64_t Begin(v1::SessionCommand command, BootTime now, bool awaited = true);
  // Null: not known.
  Entry* Find(uint64_t request_id);
  // Repeats a first attempt that was refused as forgotten under new ids, and returns whether it
  // did. A busy daemon of 0.1.0 mistakes some new command ids for old ones. The entry keeps its
  // address.
  bool Reissue(uint64_t request_id);
  // It was answered, and nobody needs it any more.
  void Forget(uint64_t request_id) { entries_.erase(request_id); }
  // Nobody waits for it any more. Whether it is an acquire that was sent, and so has to be
  // cancelled.
  bool GiveUp(uint64_t request_id);

  // Keeps an answered release, which the next SendAgain repeats as one that nobody waits for.
  void Retain(const v1::SessionCommand& release) { retained_.push_back(release); }
  // Forgets them, and returns the ids of their holds.
  std::vector<std::string> DropRetained();

  // What the message with the next `open` takes along, if it is sent now. Waits are shorter by the
  // time that is over, and acquires that nobody waits for have no wait. What does not
  // fit is left for SendNew. Request ids can change, but entries keep their addresses.
  std::vector<v1::SessionCommand> SendAgain(BootTime now);
  // What has not been sent at all.
  // `late`: it waited for a resume, so waits are shortened as in SendAgain.
  std::vector<v1::SessionCommand> SendNew(BootTime now, bool late = false);
  // After `detached` an unanswered acquire holds nothing, unless an earlier daemon granted it.
  // Forgets those that nobody waits for and that were sent only once.
  void ForgetAbandonedAcquires();
  // No response will come: calls each `done` with OK, because the holds end with the session.
  void FinishPosted();

  bool empty() const { return entries_.empty(); }
  bool full() const { return entries_.size() >= kMost; }
  // Whether an acquire of the key by this owner was given up, and is still unanswered.
  bool HasAbandoned(const std::string& owner, const std::string& key) const;
  // The oldest unanswered acquire. Null: there is none.
  const v1::SessionCommand* FirstAcquire() const;
  // Whether an acquire may still be granted with a minimum hold, which a close must undo.
  bool OwesUndo() const;
  // Whether an abandoned acquire has been repeated to find a grant whose reply was lost.
  bool IsRecovering() const;

 private:
  // Gives the unanswered commands consecutive ids, and marks those as unsent that exceed a message.
  void FitIntoResume();
  void Renumber(Entry& entry);

  const std::string id_prefix_;
  uint64_t last_request_id_ = 0;
  uint64_t first_new_ = 1;             // none before it is new
  std::map<uint64_t, Entry> entries_;  // by request id, so in their order
  std::vector<v1::SessionCommand> retained_;
};

}  // namespace holdfast::client
