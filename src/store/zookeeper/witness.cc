// SPDX-License-Identifier: Apache-2.0
#include "src/store/zookeeper/witness.h"

#include <cstdint>

#include "absl/strings/str_cat.h"
#include "src/store/zookeeper/record_text.h"

namespace holdfast::zookeeper {
namespace {

constexpr char kWitnessMarker[] = "w";

// Negative if `to` is the earlier state. A node's version wraps around.
int32_t WritesBetween(const struct Stat& from, const struct Stat& to) {
  return static_cast<int32_t>(int64_t{to.version} - from.version);
}

}  // namespace

Witness::Witness(const Paths* paths, const Clock* clock, absl::Duration max_lease)
    : paths_(*paths),
      clock_(*clock),
      term_(max_lease),
      data_(EncodeRecord({kWitnessMarker, term_.keep(), "-"})) {}

void Witness::Read(Session* session, OnAnswer on_answer) const {
  if (!path_.empty()) session->Exists(path_, false, std::move(on_answer));
}

void Witness::Resume(Session* session, const Answer& found, const std::string& new_id,
                     const std::function<void(int)>& done) {
  if (found.code == ZOK) {
    lost_ |= found.stat.mzxid < acknowledged_.mzxid || WritesBetween(acknowledged_, found.stat) < 0;
    if (!lost_) return done(ZOK);
  } else if (found.code == ZNONODE) {
    lost_ |= term_.MustExist(clock_.Now());
  } else {
    return done(found.code);
  }
  // A new name, because another backup may have the old witness with a higher version.
  const KeyName name{"!witnesses", new_id};
  for (const std::string& folder : paths_.FoldersOf(name)) {
    session->Create(folder, ZOO_CONTAINER, nullptr);
  }
  const std::string path = paths_.Record(name);
  Transaction transaction;
  transaction.Create(path, "", ZOO_PERSISTENT);
  transaction.Create(absl::StrCat(path, "/", kWitnessMarker), "", ZOO_PERSISTENT);
  transaction.Set(path, data_, -1);
  session->Run(transaction, [this, path, done, sent = clock_.Now()](const Outcome& outcome) {
    if (outcome.code == ZOK) {
      path_ = path;
      acknowledged_ = outcome.stat;
      term_.Extend(sent);
    }
    done(outcome.code);
  });
}

// The write cannot be conditional on a version, because earlier transactions in flight may fail.
void Witness::Run(Session* session, Transaction transaction, OnOutcome on_outcome) {
  const size_t step = transaction.Set(path_, data_, -1);
  session->Run(transaction, [this, session, step, sent = clock_.Now(),
                             on_outcome = std::move(on_outcome)](Outcome outcome) {
    lost_ |= outcome.code == ZOK && WritesBetween(acknowledged_, outcome.stat) <= 0;
    if (lost_ || (outcome.code == ZNONODE && outcome.failed_step == step)) {
      session->Break("ZooKeeper no longer has this daemon's last write");
      outcome.code = ZCONNECTIONLOSS;
    } else if (outcome.code == ZOK) {
      acknowledged_ = outcome.stat;
      term_.Extend(sent);
    }
    on_outcome(std::move(outcome));
  });
}

void Witness::Remove(Session* session) const {
  Transaction transaction;
  transaction.Delete(absl::StrCat(path_, "/", kWitnessMarker), -1);
  transaction.Delete(path_, -1);
  session->Run(transaction, nullptr);
}

}  // namespace holdfast::zookeeper
