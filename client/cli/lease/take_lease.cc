// SPDX-License-Identifier: Apache-2.0
#include "client/cli/lease/take_lease.h"

#include <algorithm>

#include "client/cli/common/connection.h"
#include "client/cli/common/trace_context.h"
#include "client/lib/backoff.h"
#include "client/lib/client.h"
#include "client/lib/convert.h"
#include "client/lib/stop.h"
#include "src/base/status.h"

namespace holdfast::cli {
namespace {

v1::AcquireRequest LeaseRequest(const GlobalOptions& global, const AcquireOptions& options,
                                absl::Duration wait) {
  v1::AcquireRequest request;
  request.set_namespace_(global.ns);
  request.set_key(options.key);
  SetMode(options.mode, request);
  request.set_owner(options.owner);
  request.set_note(options.note);
  request.set_traceparent(TraceparentFromEnvironment());
  *request.mutable_wait() = client::ToMessage(WaitOfRequest(wait));
  if (options.lease.has_value()) *request.mutable_lease() = client::ToMessage(*options.lease);
  *request.mutable_max_hold() = client::ToMessage(options.max_hold);
  return request;
}

}  // namespace

absl::StatusOr<TakenLease> TakeLease(const GlobalOptions& global, const AcquireOptions& options,
                                     bool outlasts_outages) {
  const auto dialer_options = DialerOptions(global);
  if (!dialer_options.ok()) return dialer_options.status();
  const client::Dialer dialer(*dialer_options);
  const MachineClock clock;
  const BootTime begun = clock.Now();
  const auto remaining = [&] { return options.wait - (clock.Now() - begun); };
  client::Backoff backoff;
  bool has_connected = false;
  for (size_t turn = 0;; ++turn) {
    const auto channel = dialer.DialFirstReady(turn);
    if (!channel.ok()) return channel.status();
    if (outlasts_outages && !has_connected) {
      has_connected =
          client::AwaitConnection(**channel, dialer.AttemptTimeout()) == GRPC_CHANNEL_READY;
    }
    client::Client client(*channel);
    const BootTime sent = clock.Now();
    auto taken = Take(client, LeaseRequest(global, options, turn == 0 ? options.wait : remaining()),
                      options.mode, options.more_keys);
    if (taken.ok()) {
      if (WaitGoesOn(*taken, options.wait)) continue;
      return TakenLease{*std::move(taken), sent};
    }
    const absl::Status& status = taken.status();
    const bool has_untried = turn + 1 < dialer_options->addresses.size();
    if (has_untried && ReasonOf(status) == Reason::kDraining) continue;
    const bool is_outage = MayBeStarting(status) || (has_connected && absl::IsUnavailable(status));
    if (!outlasts_outages || !is_outage || remaining() <= absl::ZeroDuration()) return status;
    client::Pause(std::min(backoff.Next(), remaining()), {});
  }
}

}  // namespace holdfast::cli
