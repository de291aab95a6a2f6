// SPDX-License-Identifier: Apache-2.0
//
// Acquires: one round in which the servers vote, and one in which a quorum agrees on the token.
#pragma once

#include <deque>
#include <memory>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/store/redlock/mending.h"
#include "src/store/redlock/notifications.h"
#include "src/store/redlock/turns.h"

namespace holdfast::redlock {

class Acquires {
 public:
  // Everything outlives it.
  Acquires(const Members& members, Mending* mending, Notifications* notifications, Turns* turns,
           const Clock& clock, Coordinator* coordinator)
      : members_(members),
        mending_(*mending),
        notifications_(*notifications),
        turns_(*turns),
        clock_(clock),
        coordinator_(*coordinator) {}

  void BeginAttempt(uint64_t request, AcquireOp op) {
    BeginRound(request, std::move(op), /*repeated=*/false);
  }

  // Appends the ids of all attempts.
  void ListOpen(std::vector<uint64_t>* ids) const;
  // These ignore an id that is not an attempt's. Close() decides with the votes so far.
  void Close(uint64_t id);
  void Fail(uint64_t id);

  // Servers that missed a grant get it a moment later.
  BootTime next_repair() const {
    return to_mend_.empty() ? BootTime::Infinite() : to_mend_.front().at;
  }
  void RepairDue(BootTime now);

 private:
  enum class Part { kOpen, kAsked, kAgrees, kOut };
  struct Attempt {
    uint64_t request = 0;  // whose answer is due
    AcquireOp op;
    Votes votes;
    bool publishes = false;  // each server that knows of a watch publishes its own grant
    bool granted = false;    // by a quorum,
    Agreement agreement;     // which is to agree on that:
    std::vector<Part> parts;
    bool decided = false;
    bool won = false;
    size_t unanswered = 0;  // questions of either round
    BootTime sent;
    BootTime agree_by = BootTime::Infinite();  // the second round is lost then
    // If too few servers have the hold of a takeover or reclaim, it is restored and the request
    // repeated once.
    bool restoring = false;
    bool repeated = false;
  };
  struct ToMend {
    BootTime at;
    HoldRef hold;
    size_t source;
    std::vector<size_t> lacking;
  };

  void BeginRound(uint64_t request, AcquireOp op, bool repeated);
  void OnVote(uint64_t id, size_t member, Result result);
  void Consider(uint64_t id);
  void RestoreOrLose(uint64_t id, Attempt& attempt);
  void Repeat(uint64_t id);
  // Of one that a quorum has granted.
  void JudgeVote(Attempt& attempt, const Votes::Vote& vote);
  // Has the server keep what a quorum is to agree on.
  void AskToAgree(uint64_t id, Attempt& attempt, size_t member);
  // Somebody else may have the key there for a moment.
  void MendSoon(const Attempt& attempt, size_t lacking);
  void OnAgreed(uint64_t id, size_t member, const Result& result);
  void SettleIfAgreed(uint64_t id, Attempt& attempt);
  void Win(Attempt& attempt);
  void Lose(Attempt& attempt);
  void End(Attempt& attempt, Result result);
  void ForgetIfOver(uint64_t id);

  const Members& members_;
  Mending& mending_;
  Notifications& notifications_;
  Turns& turns_;
  const Clock& clock_;
  Coordinator& coordinator_;
  absl::flat_hash_map<uint64_t, std::unique_ptr<Attempt>> attempts_;
  std::deque<ToMend> to_mend_;
};

}  // namespace holdfast::redlock
