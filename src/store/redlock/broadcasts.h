// SPDX-License-Identifier: Apache-2.0
//
// Carries out the requests of a Redlock that need only one round: releases, renewals,
// force-releases, inspections, subscriptions and PassOnOps. Each goes to all servers, and the
// responses of a quorum decide its result. If a server fails a release or force-release that a
// quorum has carried out, it is retried there. A renewal also restores the hold on servers that
// lack it (read_repair.h).
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/store/redlock/coordinator.h"
#include "src/store/redlock/read_repair.h"

namespace holdfast::redlock {

class Broadcasts {
 public:
  // Everything outlives it.
  Broadcasts(const Members& members, ReadRepair* read_repair, const Clock& clock,
             Coordinator* coordinator)
      : members_(members), read_repair_(*read_repair), clock_(clock), coordinator_(*coordinator) {}

  void AskAll(StoreRequest request) { BeginRound(std::move(request), /*repeated=*/false); }
  // For the store's own use: the result goes to `done`, never from within the call.
  void Inspect(const KeyName& name, Member::Done done) {
    BeginRound({0, InspectOp{name}}, /*repeated=*/false, std::move(done));
  }

  // ListOpen() appends the ids of all rounds. Close() decides a round with the votes so far, and
  // Fail() makes it fail.
  void ListOpen(std::vector<uint64_t>* ids) const;
  void Close(uint64_t id);
  void Fail(uint64_t id);

 private:
  // One request to all servers. It is kept until the last of them has responded.
  struct Round {
    StoreRequest request;
    Member::Done on_result;  // null: the result goes to the engine
    Votes votes;
    bool decided = false;
    bool done = false;  // a quorum has carried it out, so the others must too
    std::optional<uint32_t> left = std::nullopt;  // the hold's count after a release
    // Of a renewal. If the servers disagree, the hold is restored and the renewal repeated once.
    BootTime sent;
    Confirmation last;
    bool restoring = false;
    bool repeated = false;
  };

  void BeginRound(StoreRequest request, bool repeated, Member::Done on_result = nullptr);
  void Count(uint64_t id);
  void RepeatRenewal(uint64_t id);
  void OnVote(uint64_t id, size_t member, Result result);
  void Decided(Round& round, Result result);
  // Brings a server that failed or disagreed in line with the quorum.
  void FollowUp(const Round& round, const Votes::Vote& late);
  void CorrectCount(const HoldRef& hold, size_t member, uint32_t count);
  void ForgetIfOver(uint64_t id);

  const Members& members_;
  ReadRepair& read_repair_;
  const Clock& clock_;
  Coordinator& coordinator_;
  absl::flat_hash_map<uint64_t, std::unique_ptr<Round>> rounds_;
};

}  // namespace holdfast::redlock
