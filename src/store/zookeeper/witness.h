// SPDX-License-Identifier: Apache-2.0
//
// Detects that ZooKeeper has lost writes that it had acknowledged to this daemon
// (src/store/witness_term.h). The witness is a record of the namespace `!witnesses`, so
// the upkeep of any daemon removes it once it has expired.
//
// Threading: the loop's thread.
#pragma once

#include <functional>
#include <string>
#include <utility>

#include "src/store/witness_term.h"
#include "src/store/zookeeper/paths.h"
#include "src/store/zookeeper/session.h"

namespace holdfast::zookeeper {

class Witness {
 public:
  // The pointers outlive it.
  Witness(const Paths* paths, const Clock* clock, absl::Duration max_lease);

  // Checks the witness on a new session, which must have sent a write so that its server is up to
  // date. `on_answer` gets the response, for Resume(). It is not called if there is no witness yet.
  void Read(Session* session, OnAnswer on_answer) const;
  // Continues with the witness that was `found`, or creates one named `new_id`. `done` gets one of
  // ZOO_ERRORS, possibly from within the call.
  void Resume(Session* session, const Answer& found, const std::string& new_id,
              const std::function<void(int)>& done);

  // Runs the transaction with a write of the witness. If that shows a loss, as after a restore into
  // running servers, it breaks the session, and the outcome is that of a broken connection.
  void Run(Session* session, Transaction transaction, OnOutcome on_outcome);
  // At shutdown. The request may not arrive.
  void Remove(Session* session) const;

  bool needs_renewal() const { return term_.NeedsRenewal(clock_.Now()); }
  void NoteLoss() { lost_ = true; }
  // Whether there was a loss since the last call.
  bool TakeLoss() { return std::exchange(lost_, false); }

 private:
  const Paths& paths_;
  const Clock& clock_;
  WitnessTerm term_;
  const std::string data_;
  std::string path_;  // empty: there is no witness yet
  struct Stat acknowledged_ = {};
  bool lost_ = false;
};

}  // namespace holdfast::zookeeper
