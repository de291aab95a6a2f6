// SPDX-License-Identifier: Apache-2.0
//
// A client of sessionless locks behind a load balancer: each call goes to any daemon. It repeats
// some calls, as if their responses had been lost or slow.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "tests/sim/client.h"

namespace holdfast::sim {

class SessionlessClient final : public Client {
 public:
  SessionlessClient(World* world, const Workload* workload, Fleet* fleet, Checker* checker,
                    size_t number)
      : Client(world, workload, fleet, checker, absl::StrCat("caller", number),
               /*has_session=*/false) {}

  absl::Duration TimeLeft(const Hold& hold) override;
  void Exit(bool noticed) override;

 private:
  struct Call {
    v1::SessionCommand command;
    size_t address = 0;
    bool finished = false;
    std::vector<Connection*> attempts = {};
    std::map<const Daemon*, std::string> granted = {};  // the hold that each daemon has named
  };

  bool Prepare() override;
  void Send(const Request& request) override;
  void Cancel(uint64_t request_id) override;
  void OnValidity(Hold& hold, const client::GrantTimes& times) override;

  void Attempt(uint64_t request_id);
  void RetryAsExclusive(v1::SessionCommand command, const std::string& shared_hold);
  void OnResponse(uint64_t request_id, const Daemon* daemon, BootTime sent,
                  const v1::SessionReply& reply);

  std::map<uint64_t, Call> calls_;  // by request id
  BootTime sent_;                   // of the attempt whose response is being handled
};

}  // namespace holdfast::sim
