// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <memory>
#include <stop_token>
#include <string>

#include "client/lib/endpoint.h"
#include "client/lib/host_resolver.h"
#include "client/lib/session.h"
#include "holdfast/options.h"

namespace holdfast::client {

// Splits a comma-separated list.
std::vector<std::string> SplitAddresses(absl::string_view list);

// Fills empty options from the HOLDFAST_* variables, and sets the default address.
ClientOptions WithEnvironment(ClientOptions options);

// Connects to the configured daemons. Thread-safe.
class Dialer {
 public:
  // The options must have an address.
  explicit Dialer(ClientOptions options, HostResolver resolver = {});
  absl::Status Validate() const;

  const ClientOptions& options() const { return options_; }
  // Successive turns cycle through the addresses. From the second cycle on, each cycle begins
  // with another IP address of a host name.
  const std::string& address(size_t turn) const;
  absl::StatusOr<std::shared_ptr<grpc::Channel>> Dial(size_t turn);
  // For a caller that may not retry. Advances `turn` to the first address that connects. The last
  // one is returned untested, so that the call on it reports the cause.
  absl::StatusOr<std::shared_ptr<grpc::Channel>> DialFirstReady(size_t& turn) const;
  // Sets where a session that opens on this turn is, and where it resumes. It can outlive the
  // dialer.
  void Route(size_t turn, SessionOptions& session) const;

  // Leaves time for the other addresses if one is silent.
  absl::Duration AttemptTimeout() const;
  // Short for a client that has never connected, whose address is probably wrong.
  absl::Duration RetryPeriod(absl::Duration wait) const;
  // Adds advice to an UNAVAILABLE status if no daemon was ever reached.
  absl::Status WithAdvice(const absl::Status& status) const;
  void NoteConnected() {
    ever_connected_ = true;
    dials_ = 0;
  }

 private:
  absl::StatusOr<std::shared_ptr<grpc::Channel>> Channel(size_t turn, size_t failures) const;

  ClientOptions options_;
  HostResolver resolver_;
  std::atomic<size_t> dials_ = 0;  // since the last connection
  std::atomic<bool> ever_connected_ = false;
};

// Waits between two attempts, unless stop is requested.
void Pause(absl::Duration span, const std::stop_token& stop);

}  // namespace holdfast::client
