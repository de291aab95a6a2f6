// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/fleet/lease_client.h"

namespace holdfast::sim::fleet {

LeaseClient::LeaseClient(const Workload* workload)
    : workload_(*workload), world_(*workload->world), clock_(RandomClock(&world_)) {
  workload_.checker->Add(this);
  Begin();
}

const engine::Grant* LeaseClient::ValidGrant(int key) {
  if (validity_.has_value() && validity_->until() <= clock_.Now()) validity_.reset();
  return key == key_ && validity_.has_value() ? &grant_ : nullptr;
}

void LeaseClient::Call(engine::Command command, OnReply on_reply) {
  if (!workload_.running) return;
  const auto on_event = [sent = clock_.Now(),
                         on_reply = std::move(on_reply)](const engine::Event& event) mutable {
    const auto* reply = std::get_if<engine::Reply>(&event.body);
    if (on_reply == nullptr) return;
    std::exchange(on_reply, nullptr)(
        reply != nullptr ? *reply : engine::Reply{0, absl::UnavailableError("")}, sent);
  };
  AnyServing(&world_, *workload_.nodes).Connect(on_event)->Send(std::move(command));
}

void LeaseClient::Begin() {
  key_ = static_cast<int>(world_.Between(0, kKeys - 1));
  engine::Acquire request;
  request.name = KeyAt(key_);
  request.owner = request.command_id = absl::StrCat("sessionless-owner-", ++requests_);
  request.lease = world_.OneOf(workload_.leases);
  request.max_hold = *request.lease * world_.Between(0, 2);
  request.wait = absl::Seconds(1);
  world_.After(world_.Millis(10, 500), [this, request] { Acquire(request); });
}

void LeaseClient::Acquire(const engine::Acquire& request) {
  Call(request, [this, request](const engine::Reply& reply, BootTime sent) {
    if (world_.Chance(0.4)) {
      workload_.checker->Count("sessionless retries");
      return world_.After(world_.Millis(1, 1000), [this, request] { Acquire(request); });
    }
    if (const auto* grant = std::get_if<engine::Grant>(&reply.result)) {
      grant_ = *grant;
      validity_.emplace(sent, TimesOf(grant_));
      workload_.checker->OnGranted(this, key_);
    }
    Work();
  });
}

void LeaseClient::Work() {
  if (ValidGrant(key_) == nullptr) return Begin();
  if (world_.Chance(0.6)) return world_.After(world_.Millis(100, 1000), [this] { Work(); });
  if (world_.Chance(0.3)) {
    validity_.reset();
    return Call(engine::Release{{}, grant_.name, grant_.owner, grant_.hold_id, ""},
                [this](const engine::Reply& /*reply*/, BootTime /*sent*/) { Begin(); });
  }
  engine::Renew renewal{{}, grant_.name, grant_.owner, grant_.hold_id, std::nullopt, ""};
  if (world_.Chance(0.7)) renewal.lease = ToDuration(world_.Millis(100, 1000));
  Call(renewal, [this](const engine::Reply& reply, BootTime sent) {
    const auto* renewed = std::get_if<engine::RenewAnswer>(&reply.result);
    if (renewed != nullptr && ValidGrant(key_) != nullptr) {
      workload_.checker->Count("sessionless renewals");
      validity_->OnGrantAgain(sent, {renewed->waited, renewed->lease, renewed->max_hold_remaining,
                                     SafetyMargin(renewed->lease)});
    }
    Work();
  });
}

}  // namespace holdfast::sim::fleet
