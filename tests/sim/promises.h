// SPDX-License-Identifier: Apache-2.0
//
// What must be true of each request to a plain TableServer, and of each grant that a daemon sends:
//   * tokens grow in grant order, in the store and as the daemons tell them; readers of one phase
//     share one, each permit has its own;
//   * no FIFO request joins a key ahead of the first waiter, if that is at another daemon;
//   * no request to the store changes a hold that it does not name;
//   * a command with an id is counted once.
#pragma once

#include <map>
#include <string>
#include <tuple>
#include <vector>

#include "src/engine/api/commands.h"
#include "tests/sim/checker.h"
#include "tests/sim/table_server.h"

namespace holdfast::sim {

class Promises final : public StoreWatcher {
 public:
  Promises(World* world, TableServer* server, Checker* checker)
      : world_(world), server_(server), checker_(checker) {}

  void BeforeRequest(const StoreRequest& request) override;
  void AfterRequest(const StoreRequest& request, const StoreReply& reply) override;
  void OnEvent(const engine::Event& event);

 private:
  // A hold that the request at hand has no business with, as it stood before.
  struct Bystander {
    size_t hold = 0;  // a hash of its id
    uint32_t count = 0;
    BootTime deadline;
  };
  struct KeyPast {
    KeyName name;
    int64_t granted_token = 0;  // the newest that the store gave out
    int64_t told_token = 0;     // the newest that a daemon told
    std::string told_owner;
    Mode told_mode = Mode::kExclusive;
    std::string told_by;               // the daemon
    std::vector<int64_t> told_before;  // all of them
  };
  // Where a command was counted.
  struct Counted {
    std::string hold_id;
    std::string life;  // of the daemon that asked for it
    int times = 0;
    Nanos at = 0;
  };

  template <typename... Args>
  void Break(const Args&... what) {
    checker_->Fail(what...);
  }
  KeyPast& PastOf(const KeyName& name);
  void CheckRecord(const KeyName& name, const table::KeyRecord& record);
  void CheckBystanders(const table::KeyRecord* record);
  void CheckNewToken(const AcquireOp& op, const Granted& granted);
  void CheckOrder(const AcquireOp& op, const Granted& granted);
  void CountCommand(const AcquireOp& op, const Granted& granted);
  void UncountCommand(const ReleaseOp& op);
  void CheckTold(const engine::Grant& grant, bool of_set);

  World* const world_;
  TableServer* const server_;
  Checker* const checker_;
  std::vector<KeyPast> past_;
  std::vector<Bystander> bystanders_;
  table::KeyLines::Line line_before_;       // of the key that the request at hand names
  uint32_t named_before_ = 0;               // the count of the hold that the request at hand names
  bool remembered_ = false;                 // that hold knows the op id of the acquire at hand
  std::map<int64_t, std::string> permits_;  // who was given which number
  // By op id, key and owner: who names none is a new one at each try.
  std::map<std::tuple<std::string, std::string, std::string>, Counted> counted_;
};

}  // namespace holdfast::sim
