// SPDX-License-Identifier: Apache-2.0
//
// Connects the global options to the dialer.
#pragma once

#include <memory>
#include <utility>

#include "client/cli/common/options.h"
#include "client/lib/unary_calls.h"

namespace holdfast::cli {

// For a client::Dialer. A mistake in a list is an error, even if the first daemon would respond.
absl::StatusOr<client::DialOptions> DialerOptions(const GlobalOptions& global);

// For calls that any daemon can serve.
struct Daemons {
  explicit Daemons(client::DialOptions options) : dialer(std::move(options)) {}

  client::Dialer dialer;
  client::UnaryCalls calls{dialer};
};
absl::StatusOr<std::unique_ptr<Daemons>> DaemonsOf(const GlobalOptions& global);

// Makes a call that is safe to repeat at the first daemon that can serve it.
template <typename Method, typename Request>
auto CallAny(const GlobalOptions& global, Method method, const Request& request)
    -> decltype(std::declval<client::UnaryCalls&>().Call(method, request)) {
  const auto daemons = DaemonsOf(global);
  if (!daemons.ok()) return daemons.status();
  return (*daemons)->calls.Call(method, request);
}

// For a command about one daemon: a channel to the first that responds, whose address goes to
// `address`. If none does, calls on the channel return the cause.
absl::StatusOr<std::shared_ptr<grpc::Channel>> Connect(const GlobalOptions& global,
                                                       std::string* address = nullptr);

// The same, but it prefers a daemon that grants locks. For calls that must not be repeated.
absl::StatusOr<std::shared_ptr<grpc::Channel>> ConnectToServing(const GlobalOptions& global,
                                                                std::string* address = nullptr);

// Describes the store's grace period, for a listing without keys. Empty if there is none, or if
// the caller may not inspect `prefix`.
std::string GracePeriodOf(const std::shared_ptr<grpc::Channel>& channel, const std::string& ns,
                          const std::string& prefix);

// Whether a daemon is absent, silent or shutting down, as opposed to misconfigured.
bool MayBeStarting(const absl::Status& status);

}  // namespace holdfast::cli
