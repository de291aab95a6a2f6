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

// A channel to the first daemon that responds, whose address goes to `address`. If none does, calls
// on the channel return the cause.
absl::StatusOr<std::shared_ptr<grpc::Channel>> Connect(const GlobalOptions& global,
                                                       std::string* address = nullptr);

// Whether a daemon is absent, silent or shutting down, as opposed to misconfigured.
bool MayBeStarting(const absl::Status& status);

}  // namespace holdfast::cli
