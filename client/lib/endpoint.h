// SPDX-License-Identifier: Apache-2.0
//
// Where a daemon is: HOST:PORT, [IPV6]:PORT or unix:///path.
#pragma once

#include <grpcpp/channel.h>

#include <memory>
#include <stop_token>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace holdfast::client {

inline constexpr char kDefaultAddress[] = "127.0.0.1:7420";

// Files (PEM). Without `ca` there is no TLS.
struct TlsOptions {
  std::string ca;           // the authorities that vouch for the daemon
  std::string cert;         // ours, where the daemon asks for one
  std::string key;          // its key
  std::string server_name;  // whom the daemon's certificate names; empty: the address's host
};

// A bearer token for every call. It requires TLS, loopback or a Unix socket.
struct AuthOptions {
  std::string token;
  std::string token_file;  // read for each call; overrides `token`
};

// A channel to the daemon, with a connection of its own; it connects when it is first used. A Unix
// socket is never encrypted, whatever `tls` says. INVALID_ARGUMENT where `address` has none of the
// forms, and with what is wrong with a file, which it calls by its option ("--tls-ca").
// Each address of a host name has `handshake_timeout` to respond before the next one is tried.
absl::StatusOr<std::shared_ptr<grpc::Channel>> Connect(
    absl::string_view address, const TlsOptions& tls = {}, const AuthOptions& auth = {},
    absl::Duration handshake_timeout = absl::Seconds(4));

// As Connect, but it tries these IP addresses in order instead of resolving the host name, which
// TLS still verifies. Empty: it resolves the name.
absl::StatusOr<std::shared_ptr<grpc::Channel>> ConnectVia(const std::vector<std::string>& ips,
                                                          absl::string_view address,
                                                          const TlsOptions& tls,
                                                          const AuthOptions& auth,
                                                          absl::Duration handshake_timeout);

// The path in unix:///path or unix:/path. Empty for any other address.
absl::string_view SocketPathOf(absl::string_view address);

// Whether the address is a Unix socket or on loopback.
bool IsLocal(absl::string_view address);

// Whether the address is HOST:PORT with a host that is not an IP address.
bool HasHostName(absl::string_view address);

// For a caller that retries. It is short at first, to get past a frozen daemon while holds are
// valid, and then cycles through longer values for slow networks.
absl::Duration HandshakeTimeout(size_t failures);

// Connects, and returns the state once it is ready or has failed, or after the timeout or a stop.
grpc_connectivity_state AwaitConnection(grpc::Channel& channel, absl::Duration timeout,
                                        const std::stop_token& stop = {});

}  // namespace holdfast::client
