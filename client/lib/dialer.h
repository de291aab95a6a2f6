// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "client/lib/endpoint.h"
#include "client/lib/host_resolver.h"
#include "client/lib/session.h"

namespace holdfast::client {

// Splits a comma-separated list.
std::vector<std::string> SplitAddresses(absl::string_view list);

struct DialOptions {
  std::vector<std::string> addresses;  // at least one
  TlsOptions tls;
  AuthOptions auth;
  absl::Duration connect_timeout = absl::Seconds(5);  // shared by the addresses
  // For a caller that tries each candidate once; see HandshakeTimeout. Resumes ignore it.
  absl::Duration min_handshake_timeout{};
  // For such a caller too: how long a call without a session waits for the last address to connect.
  absl::Duration last_address_timeout{};
};

// Whether another daemon, or the same one later, may serve a call that failed this way.
bool IsOutage(const absl::Status& status);

// For how long after its start a call is retried, given its latest failure. Null: not at all.
using RetryPolicy = std::function<absl::Duration(const absl::Status&)>;

// Connects to the configured daemons. Thread-safe.
class Dialer {
 public:
  explicit Dialer(DialOptions options, HostResolver resolver = {});
  // Checks the addresses, the TLS files and the token, without connecting.
  absl::Status Validate() const;

  const DialOptions& options() const { return options_; }
  // Successive turns cycle through the addresses. From the second cycle on, each cycle begins
  // with another IP address of a host name.
  const std::string& address(size_t turn) const;
  // How many successive turns reach every candidate: each address, and each IP address of a host
  // name. It may wait for a name lookup.
  size_t PassLength() const;
  // False if there is certainly only one candidate. It looks nothing up.
  bool MayHaveAlternatives() const;
  absl::StatusOr<std::shared_ptr<grpc::Channel>> Dial(size_t turn);
  // Whether the health service of this turn's candidate says that it grants locks.
  bool IsServing(size_t turn, const std::stop_token& stop) const;
  // The first candidate from this turn on whose health service says that it grants locks. Empty:
  // none does, or there is only one.
  std::optional<DialedChannel> FindServing(size_t turn, const std::stop_token& stop = {}) const;
  // For a caller that may not retry. Advances `turn` to the first address that connects. The last
  // one is returned untested, so that the call on it reports the cause.
  absl::StatusOr<std::shared_ptr<grpc::Channel>> DialFirstReady(size_t& turn) const;
  // Sets where a session that opens on this turn is, and where it resumes. It can outlive the
  // dialer.
  void Route(size_t turn, SessionOptions& session) const;

  // Leaves time for the other addresses if one is silent.
  absl::Duration AttemptTimeout() const;
  // The same for a call without a session on this turn.
  absl::Duration CallConnectTimeout(size_t turn) const;
  // Short for a client that has never connected, whose address is probably wrong.
  absl::Duration RetryPeriod(absl::Duration wait) const;
  // Retries any outage for the retry period. It must not outlive the dialer.
  RetryPolicy DefaultPolicy(absl::Duration wait = absl::ZeroDuration()) const;
  // Repeats the attempt during an outage, until each candidate has been tried and the policy's time
  // has passed. The attempt must dial the next turn after a failure, and fail once `stop` stops.
  // A recent response of a daemon is returned in preference to a failure to reach another.
  absl::Status Retry(const std::function<absl::Status()>& attempt, const RetryPolicy& policy = {},
                     const std::stop_token& stop = {}) const;

  bool ever_connected() const { return ever_connected_; }
  // Whether a channel has been made, so that the options were valid at that time.
  bool ever_dialed() const { return ever_dialed_; }
  void NoteConnected() {
    ever_connected_ = true;
    dials_ = 0;
  }

 private:
  absl::StatusOr<std::shared_ptr<grpc::Channel>> Channel(size_t turn, size_t failures) const;

  DialOptions options_;
  HostResolver resolver_;
  std::atomic<size_t> dials_ = 0;  // since the last connection
  mutable std::atomic<bool> ever_dialed_ = false;
  std::atomic<bool> ever_connected_ = false;
};

}  // namespace holdfast::client
