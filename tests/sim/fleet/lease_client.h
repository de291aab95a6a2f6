// SPDX-License-Identifier: Apache-2.0
//
// A client of sessionless locks behind a load balancer: each call, retry and renewal goes to any
// daemon.
#pragma once

#include <functional>
#include <optional>
#include "tests/sim/fleet/workload.h"

namespace holdfast::sim::fleet {

class LeaseClient final : public Holder {
 public:
  explicit LeaseClient(const Workload* workload);

  const engine::Grant* ValidGrant(int key) override;

 private:
  // `sent`: when the request was. A failed call has a status as its result.
  using OnReply = std::function<void(const engine::Reply& reply, BootTime sent)>;

  void Begin();
  void Acquire(const engine::Acquire& request);
  void Work();
  void Call(engine::Command command, OnReply on_reply);

  const Workload& workload_;
  World& world_;
  const DriftingClock clock_;
  int requests_ = 0;
  int key_ = 0;
  engine::Grant grant_;
  std::optional<client::HoldValidity> validity_;
};

}  // namespace holdfast::sim::fleet
