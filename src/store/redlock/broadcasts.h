// SPDX-License-Identifier: Apache-2.0
//
// Requests other than acquires. They go to all servers, and a quorum decides in one round.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/store/redlock/coordinator.h"
#include "src/store/redlock/mending.h"

namespace holdfast::redlock {

class Broadcasts {
 public:
  // Everything outlives it.
  Broadcasts(const Members& members, Mending* mending, const Clock& clock, Coordinator* coordinator)
      : members_(members), mending_(*mending), clock_(clock), coordinator_(*coordinator) {}

  void AskAll(StoreRequest request) { BeginRound(std::move(request), /*repeated=*/false); }
  // For the store's own use: the result goes to `done`, never from within the call.
  void Inspect(const KeyName& name, Member::Done done) {
    BeginRound({0, InspectOp{name}}, /*repeated=*/false, std::move(done));
  }

  // As in Acquires.
  void ListOpen(std::vector<uint64_t>* ids) const;
  void Close(uint64_t id);
  void Fail(uint64_t id);

 private:
  // A request that all were asked. It is kept until the last of them has answered.
  struct Question {
    StoreRequest request;
    Member::Done on_result;  // null: the request is answered
    Votes votes;
    bool decided = false;
    bool done = false;  // by a quorum, so that the others are to do it, too
    std::optional<uint32_t> left = std::nullopt;  // of a hold, after a release
    // Of a renewal. If the servers disagree, the hold is restored and the renewal repeated once.
    BootTime sent;
    Confirmation last;
    bool restoring = false;
    bool repeated = false;
  };

  void BeginRound(StoreRequest request, bool repeated, Member::Done on_result = nullptr);
  void Count(uint64_t id);
  void RepeatRenewal(uint64_t id);
  void Answered(uint64_t id, size_t member, Result result);
  void Decided(Question& question, Result result);
  // The rest of them is to do as the quorum did.
  void FollowUp(const Question& question, const Votes::Vote& late);
  void CorrectCount(const HoldRef& hold, size_t member, uint32_t count);
  void ForgetIfOver(uint64_t id);

  const Members& members_;
  Mending& mending_;
  const Clock& clock_;
  Coordinator& coordinator_;
  absl::flat_hash_map<uint64_t, std::unique_ptr<Question>> questions_;
};

}  // namespace holdfast::redlock
