// SPDX-License-Identifier: Apache-2.0
//
// The promises that clients can rely on, judged by what they believe. In every scenario:
//  * Exclusion: conflicting holders are never valid at once, and fencing tokens increase.
//  * No false report: a loss that a client is notified of has a cause of that kind, and no daemon
//    reports a hold as lost, to watchers or in its history, that its holder goes on to release.
//
// In a strict scenario, whose faults stay within what the product tolerates, also:
//  * No lock is lost without a revocation, and a revoked one is lost for that reason.
//  * Nothing extends a lock after its release.
//
// promises.h checks the store's side, and daemon.h each daemon's responses.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "client/lib/session.h"
#include "client/lib/validity.h"
#include "src/base/key_news.h"
#include "tests/sim/table_server.h"

namespace holdfast::sim {

// How often each kind of event happened, so that a search can tell that it reached them.
using Coverage = std::map<std::string_view, int64_t>;

// A hold as its holder sees it.
struct Hold {
  KeyName name;
  std::string owner;
  std::string hold_id;
  Mode mode = Mode::kExclusive;
  uint32_t limit = 0;
  int64_t token = 0;
  uint32_t count = 1;  // grants that it has not released
  absl::Duration lease;
  absl::Duration feed;
  // In true time.
  Nanos asked_at = 0;
  Nanos work_until = 0;
  Nanos max_hold_near = INT64_MAX;
  std::optional<client::HoldValidity> validity;  // of a sessionless lock
  bool joined = false;  // its first grant re-entered a hold that the client had given up
};

class Holder {
 public:
  virtual ~Holder() = default;
  virtual const std::vector<Hold>& holds() const = 0;
  // For how much longer it would rely on this one of holds(), by its own clock.
  virtual absl::Duration TimeLeft(const Hold& hold) = 0;
  bool Relies(const Hold& hold) { return TimeLeft(hold) > absl::ZeroDuration(); }
};

class Checker {
 public:
  Checker(World* world, Coverage* coverage) : world_(*world), coverage_(*coverage) {}

  void set_strict(bool strict) { strict_ = strict; }
  // For scenarios in which no client dies: nobody can lose what no client has received.
  void ExpectLossesOnlyOfGrants() { losses_need_grants_ = true; }
  bool strict() const { return strict_; }
  // With per-request limits: a key's holders may have different ones, up to this. 0: they may not.
  void set_largest_limit(uint32_t limit) { largest_limit_ = limit; }
  uint32_t largest_limit() const { return largest_limit_; }
  // From now on, what clients rely on must be in this store.
  void CompareWith(TableServer* store) { store_ = store; }
  TableServer* store() const { return store_; }
  void Add(Holder* holder) { holders_.push_back(holder); }

  // A client relies on more, or the store has less. AfterStep() then compares them.
  void NoteChange() { changed_ = true; }
  void AfterStep() {
    if (changed_) CompareHolds();
  }

  // ---- What clients see
  void OnNewHold(const Hold& hold);
  // `unchecked`: the daemon that served the hold before may have responded without the store. As on
  // an unbroken stream, only its next renewal shows a force-release at another daemon.
  void OnKept(const std::string& hold_id, bool unchecked);
  void OnLost(const Hold& hold, const client::Loss& loss);
  bool WasGranted(const std::string& hold_id) const { return granted_.contains(hold_id); }
  // The holder has sent its last release, or closed its session.
  void OnLetGo(const Hold& hold) { let_go_.push_back(hold); }
  std::vector<Hold> TakeHoldsLetGo() { return std::exchange(let_go_, {}); }
  // A daemon has confirmed the last release of a hold that would still be valid.
  void OnReleased(const Hold& hold);

  // ---- What daemons do
  // `until` is in true time.
  void OnRenewed(const std::string& hold_id, Nanos until);
  void OnLossReported(const std::string& hold_id, int64_t token, LossReason reason,
                      const char* to_whom);

  // ---- What the scenario does
  // Something has happened that can end any hold for this reason.
  void AllowLosses(LossReason reason);
  void OnDataLost();
  // The hold is ended for this reason before its client resumes.
  void ExpectLoss(const std::string& hold_id, LossReason reason);
  // An abandoned resume may reclaim the hold, and so extend it until then.
  void AllowReclaim(const std::string& hold_id, Nanos until);

  void Count(std::string_view event, int64_t times = 1) { coverage_[event] += times; }
  template <typename... Args>
  void Fail(const Args&... what) {
    if (violation_.empty()) violation_ = absl::StrCat(what...);
  }
  // The first one; empty: none.
  const std::string& violation() const { return violation_; }

 private:
  struct History {
    std::optional<LossReason> revoked;
    std::optional<Hold> released;
    Nanos extensible_until = 0;                                     // after its release
    std::map<std::pair<int64_t, LossReason>, const char*> reports;  // by token and reason
  };
  struct Ownership {
    int64_t token = 0;
    std::string owner;
  };

  void CompareHolds();
  bool CompareWithOthers(const Hold& hold);
  void CompareWithStore(const Hold& hold);
  bool IsRevocation(const Hold& hold, LossReason reason) const;
  void CheckReports(const History& history);

  World& world_;
  Coverage& coverage_;
  uint32_t largest_limit_ = 0;
  bool strict_ = false;
  bool losses_need_grants_ = false;
  TableServer* store_ = nullptr;
  std::vector<Holder*> holders_;
  Nanos lost_data_at_ = -1;
  bool changed_ = false;
  std::vector<const Hold*> valid_;  // one for each owner and key; a member to save allocations
  std::map<KeyName, Ownership> latest_;
  std::map<std::string, History> histories_;  // by hold id
  std::set<std::string> granted_;
  std::set<LossReason> causes_;
  std::vector<Hold> let_go_;
  std::string violation_;
};

}  // namespace holdfast::sim
