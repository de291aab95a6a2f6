// SPDX-License-Identifier: Apache-2.0
//
// What one daemon's responses must show of its wait queues, although a key's requests travel to the
// store together:
//  * A try-acquire is told "busy" only after the store has refused a request that was sent after
//    its arrival. If it may be a re-entry or a retry, that must be a request of its own owner.
//  * No acquire gets a key while an earlier one still waits for it at this daemon.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "src/base/store_types.h"
#include "src/engine/api/commands.h"
#include "src/engine/api/events.h"
#include "tests/sim/checker.h"

namespace holdfast::sim {

class QueueChecks {
 public:
  // `checks_order`: the store responds in the order of the requests.
  QueueChecks(Checker* checker, bool checks_order)
      : checker_(*checker), checks_order_(checks_order) {}

  // Each is called before the engine or the store gets its argument. `resumed`: of the session.
  void OnAcquire(const engine::Acquire& acquire, bool resumed);
  void OnChannelClosed(uint64_t channel);
  void OnRequest(const StoreRequest& request);
  void OnReply(const StoreReply& reply);
  void OnEvent(const engine::Event& event);

 private:
  // Times are counts of the calls above.
  struct Pending {
    KeyName name;
    std::string owner;  // empty: the engine makes one
    uint64_t since = 0;
    bool waits = false;
    bool is_fresh = false;
  };
  struct Attempt {
    KeyName name;
    std::string owner;
    uint64_t sent = 0;
  };

  void CheckBusy(const Pending& acquire);
  void CheckOrder(const Pending& acquire, const engine::Grant& grant);

  Checker& checker_;
  const bool checks_order_;
  uint64_t now_ = 0;
  uint64_t failed_at_ = 0;
  std::set<std::pair<std::string, std::string>> commands_;  // by owner and command id
  // By channel and request id. A command that this daemon has seen before is not among them.
  std::map<std::pair<uint64_t, uint64_t>, Pending> pending_;
  std::map<uint64_t, Attempt> attempts_;  // in flight
  // When the latest refused request was sent, by key and owner. The empty owner stands for any.
  std::map<std::pair<KeyName, std::string>, uint64_t> refused_;
};

}  // namespace holdfast::sim
