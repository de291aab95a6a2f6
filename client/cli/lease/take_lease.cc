// SPDX-License-Identifier: Apache-2.0
#include "client/cli/lease/take_lease.h"

#include <utility>
#include <variant>

#include "client/cli/common/trace_context.h"
#include "client/cli/process/background_task.h"
#include "client/lib/convert.h"
#include "client/lib/sessionless_acquire.h"

namespace holdfast::cli {
namespace {

using client::SessionlessAcquire;

// How long a signal waits for the undo.
constexpr absl::Duration kUndoTimeout = absl::Seconds(3);

SessionlessAcquire::Request LeaseRequest(const GlobalOptions& global,
                                         const AcquireOptions& options) {
  v1::AcquireRequest request;
  request.set_namespace_(global.ns);
  request.set_key(options.key);
  SetMode(options.mode, request);
  request.set_owner(options.owner);
  request.set_note(options.note);
  request.set_traceparent(TraceparentFromEnvironment());
  if (options.lease.has_value()) *request.mutable_lease() = client::ToMessage(*options.lease);
  *request.mutable_max_hold() = client::ToMessage(options.max_hold);
  if (options.more_keys.empty()) return request;
  return ForAll(request, options.mode, options.more_keys);
}

Taken TakenOf(SessionlessAcquire::Response response, const std::string& key) {
  if (auto* const one = std::get_if<v1::AcquireResponse>(&response)) {
    return ToTaken(std::move(*one), key);
  }
  return ToTaken(std::get<v1::AcquireAllResponse>(std::move(response)));
}

}  // namespace

absl::StatusOr<TakenLease> TakeLease(const GlobalOptions& global, const AcquireOptions& options) {
  Signals signals;
  auto daemons = DaemonsOf(global);
  if (!daemons.ok()) return daemons.status();
  client::UnaryCalls& calls = (*daemons)->calls;
  SessionlessAcquire acquire(calls, LeaseRequest(global, options));
  const auto policy = [&](const absl::Status& failure) {
    const bool waits = calls.dialer().ever_connected() || MayBeStarting(failure);
    return waits ? options.wait : absl::ZeroDuration();
  };
  absl::StatusOr<SessionlessAcquire::Response> response;
  int signal = BackgroundTask([&](const std::stop_token& stop) {
                 response = acquire.Run(options.wait, policy, stop);
               }).Wait(&signals);

  const bool is_granted = response.ok() && !TakenOf(*response, options.key).grants.empty();
  if (acquire.may_hold() && (signal != 0 || !is_granted)) {
    calls.Close();  // this connection may be what lost the response
    BackgroundTask undo([&](const std::stop_token&) { acquire.Undo({}); });
    if (signal == 0) signal = undo.Wait(&signals);
    if (signal != 0) {
      undo.Wait(&signals, MachineClock().Now() + kUndoTimeout);
      DieOf(signal);
    }
  }
  if (signal != 0) DieOf(signal);
  signals.Restore();
  if (!response.ok()) return response.status();
  return TakenLease{TakenOf(*std::move(response), options.key), acquire.sent()};
}

}  // namespace holdfast::cli
