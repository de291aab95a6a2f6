// SPDX-License-Identifier: Apache-2.0
//
// Carries out an acquire on the servers of a Redlock. In the first round each server votes, by
// granting or refusing the key. Each server picks its own token, so in a second round a quorum
// stores the agreed token and count, unless a quorum has them already. If no quorum grants the key,
// all partial grants are undone. Each request gets exactly one response. README.md says why this is
// safe.
#pragma once

#include <deque>
#include <memory>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/store/redlock/notifications.h"
#include "src/store/redlock/read_repair.h"
#include "src/store/redlock/turns.h"

namespace holdfast::redlock {

class Acquires {
 public:
  // Everything outlives it.
  Acquires(const Members& members, ReadRepair* read_repair, Notifications* notifications,
           Turns* turns, const Clock& clock, Coordinator* coordinator)
      : members_(members),
        read_repair_(*read_repair),
        notifications_(*notifications),
        turns_(*turns),
        clock_(clock),
        coordinator_(*coordinator) {}

  void BeginAttempt(uint64_t request, AcquireOp op) {
    BeginRound(request, std::move(op), /*repeated=*/false);
  }

  // Appends the ids of all attempts.
  void ListOpen(std::vector<uint64_t>* ids) const;
  // Close() decides the attempt with the votes so far, and Fail() makes it fail. Both ignore an id
  // that is not an attempt's.
  void Close(uint64_t id);
  void Fail(uint64_t id);

  // A server that missed a grant gets a copy a moment later. Call RepairDue() at next_repair().
  BootTime next_repair() const {
    return delayed_repairs_.empty() ? BootTime::Infinite() : delayed_repairs_.front().at;
  }
  void RepairDue(BootTime now);

 private:
  // A server's state in the second round: not asked yet, asked, has the agreed values, or cannot
  // count towards the quorum.
  enum class Part { kOpen, kAsked, kAgrees, kOut };
  struct Attempt {
    uint64_t request = 0;  // the engine's request id
    AcquireOp op;
    Votes votes;
    bool publishes = false;   // each server that knows of a watch publishes its own grant
    bool granted = false;     // by a quorum, in the first round
    Agreement agreement;      // what the second round stores
    std::vector<Part> parts;  // by server
    bool decided = false;
    bool won = false;
    size_t unanswered = 0;  // server requests of either round
    BootTime sent;
    BootTime agree_by = BootTime::Infinite();  // the second round is lost then
    // If too few servers have the hold of a takeover or reclaim, it is restored and the request
    // repeated once.
    bool restoring = false;
    bool repeated = false;
  };
  struct DelayedRepair {
    BootTime at;
    HoldRef hold;
    size_t source;
    std::vector<size_t> lacking;
  };

  void BeginRound(uint64_t request, AcquireOp op, bool repeated);
  void OnVote(uint64_t id, size_t member, Result result);
  // Counts the first round's votes, and begins the second round if a quorum has granted.
  void Consider(uint64_t id);
  void RestoreOrLose(uint64_t id, Attempt& attempt);
  void Repeat(uint64_t id);
  // Once a quorum has granted the attempt: records whether this server agrees, and undoes what
  // differs.
  void JudgeVote(Attempt& attempt, const Votes::Vote& vote);
  // Sends the second round to one server.
  void AskToAgree(uint64_t id, Attempt& attempt, size_t member);
  // The repair is delayed, because a rival's vote may hold the key there for a moment.
  void RepairSoon(const Attempt& attempt, size_t lacking);
  void OnAgreed(uint64_t id, size_t member, const Result& result);
  void SettleIfAgreed(uint64_t id, Attempt& attempt);
  void Win(Attempt& attempt);
  void Lose(Attempt& attempt);
  void End(Attempt& attempt, Result result);
  void ForgetIfOver(uint64_t id);

  const Members& members_;
  ReadRepair& read_repair_;
  Notifications& notifications_;
  Turns& turns_;
  const Clock& clock_;
  Coordinator& coordinator_;
  absl::flat_hash_map<uint64_t, std::unique_ptr<Attempt>> attempts_;
  std::deque<DelayedRepair> delayed_repairs_;
};

}  // namespace holdfast::redlock
