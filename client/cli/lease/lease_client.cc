// SPDX-License-Identifier: Apache-2.0
#include "client/cli/lease/lease_client.h"

#include <algorithm>

#include "client/lib/backoff.h"
#include "client/lib/convert.h"
#include "client/lib/stop.h"
#include "src/base/status.h"

namespace holdfast::cli {
namespace {

constexpr absl::Duration kStopPollInterval = absl::Milliseconds(250);

template <typename Request>
Request RequestAbout(const v1::Grant& grant) {
  Request request;
  request.set_namespace_(grant.namespace_());
  request.set_key(grant.key());
  request.set_owner(grant.owner());
  request.set_hold_id(grant.hold_id());
  return request;
}

bool HasEnded(const absl::Status& status) {
  return ReasonOf(status) == Reason::kNotOwner || ReasonOf(status) == Reason::kLeaseExpired;
}

}  // namespace

absl::Status LeaseClient::Retry(const std::function<absl::Status(client::Client&)>& call) {
  const MachineClock clock;
  const absl::Duration timeout = dialer_.RetryPeriod(absl::ZeroDuration());
  const BootTime limit = clock.Now() + timeout;
  for (client::Backoff backoff;; client::Pause(backoff.Next(), {})) {
    if (channel_ == nullptr) {
      auto channel = dialer_.DialFirstReady(turn_);
      if (!channel.ok()) return channel.status();
      channel_ = *std::move(channel);
    }
    client::Client client(channel_, timeout);
    absl::Status status = call(client);
    if (!absl::IsUnavailable(status) && !client::IsUnreachable(status)) return status;
    channel_ = nullptr;
    ++turn_;
    if (clock.Now() >= limit) return status;
  }
}

absl::StatusOr<v1::RenewResponse> LeaseClient::Renew(const v1::Grant& grant) {
  absl::StatusOr<v1::RenewResponse> response;
  absl::Status status = Retry([&](client::Client& client) {
    response = client.Renew(RequestAbout<v1::RenewRequest>(grant));
    return response.status();
  });
  if (!status.ok()) return status;
  return response;
}

absl::Status LeaseClient::Release(const v1::Grant& grant) {
  // The renewal shows that the lock lasted until now. A repeated release could not.
  const auto renewed = Renew(grant);
  if (!renewed.ok() && !HasEnded(renewed.status())) return renewed.status();
  // A force-released lock still needs this to be free before its lease ends.
  const absl::Status status = Retry([&](client::Client& client) {
    return client.Release(RequestAbout<v1::ReleaseRequest>(grant)).status();
  });
  return status.ok() || HasEnded(status) ? renewed.status() : status;
}

void LeaseClient::KeepAlive(std::vector<v1::Grant> grants,
                            const std::function<bool()>& should_stop) {
  const MachineClock clock;
  const absl::Duration lease = client::FromMessage(grants.front().lease());
  BootTime renewed = clock.Now();
  BootTime next = renewed + lease / 6;
  // A lock cannot be relied on after a whole lease without a renewal, but the store may know
  // better.
  while (!grants.empty() && clock.Now() < renewed + 2 * lease && !should_stop()) {
    if (const absl::Duration left = next - clock.Now(); left > absl::ZeroDuration()) {
      client::Pause(std::min(left, kStopPollInterval), {});
      continue;
    }
    next = clock.Now() + lease / 6;
    // The other keys stay locked after one is lost, because the work may still be running.
    std::erase_if(grants, [&](const v1::Grant& grant) {
      const absl::Status status = Renew(grant).status();
      if (status.ok()) renewed = clock.Now();
      return HasEnded(status);
    });
  }
}

}  // namespace holdfast::cli
