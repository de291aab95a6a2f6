// SPDX-License-Identifier: Apache-2.0
//
// Options of a client and of a lock. Both are meant for designated initializers.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

namespace holdfast {

// An empty field takes the environment variable or default shown.
struct ClientOptions {
  // Daemons on one store as HOST:PORT or unix:///path, tried in order.
  // HOLDFAST_ADDRESS (comma-separated), or 127.0.0.1:7420.
  std::vector<std::string> addresses{};
  // HOLDFAST_NAMESPACE, or the daemon's default.
  std::string key_namespace{};
  // Appears in `holdfast sessions` and in Inspect. For a sessionless lock it must be ASCII.
  std::string name = "C++ client";

  // How long the daemon keeps the locks of a silent client, or of a killed one whose connection is
  // not direct. Zero: a stalled process on a direct connection keeps its keys until their max hold.
  std::chrono::milliseconds ttl = std::chrono::seconds(10);
  // Keeps locks for this long or the ttl after a broken connection, even if the process was killed.
  // Zero: for the ttl, or on a direct connection for their leases while the process lives.
  std::chrono::milliseconds reconnect_grace{0};
  // How long to try to reach a daemon. Once the client has connected, an acquire keeps trying for
  // its whole wait if that is longer.
  std::chrono::milliseconds connect_timeout = std::chrono::seconds(5);

  // PEM files, read for each connection. A CA enables TLS for TCP addresses.
  std::string tls_ca{};           // HOLDFAST_TLS_CA
  std::string tls_cert{};         // HOLDFAST_TLS_CERT
  std::string tls_key{};          // HOLDFAST_TLS_KEY
  std::string tls_server_name{};  // HOLDFAST_TLS_SERVER_NAME, or the host

  // A bearer token requires TLS, loopback or a Unix socket. The file is read for each call.
  std::string token{};       // HOLDFAST_AUTH_TOKEN
  std::string token_file{};  // HOLDFAST_AUTH_TOKEN_FILE

  // Returns the W3C trace context of the calling thread, or "".
  std::function<std::string()> traceparent{};

  // Makes a release return without waiting for the daemon. It still reports a known loss, and this
  // client's later calls find the key free. Another process can find it busy for one more round
  // trip. Close waits for such releases, and so does a normal exit.
  bool background_release = false;
  // Loses the locks as soon as the connection breaks, so a killed remote client's keys are free at
  // once. After a connection reset, the next holder can start before this one has stopped. It
  // excludes a reconnect grace.
  bool release_on_disconnect = false;
  // The default of LockOptions::max_hold. Zero: no limit. Unset: the daemon's, 3 minutes.
  std::optional<std::chrono::milliseconds> max_hold{};
};

struct LockOptions {
  // Unset: until stop is requested.
  std::optional<std::chrono::milliseconds> wait{};
  // Cancels the acquire. It has no effect on a lock that was returned.
  std::stop_token stop{};

  // Takes the read side of a read-write lock. An exclusive lock is the write side.
  bool shared = false;
  // Prefer LockClient::Semaphore. This takes one of so many permits for each owner, so a thread
  // that acquires again reenters its permit.
  std::optional<uint32_t> permits{};
  // Waits in order of arrival across daemons.
  bool fifo = false;

  // How long the lock outlives a dead daemon. Unset: 30 s.
  std::optional<std::chrono::milliseconds> lease{};
  // When the lock is lost despite renewals. Unset: 3 minutes. Zero: never.
  std::optional<std::chrono::milliseconds> max_hold{};
  // Keeps the key locked for this long after the grant, even if it is released sooner.
  std::optional<std::chrono::milliseconds> min_hold{};
  // Loses the lock unless Lock::Heartbeat is called at least this often.
  std::optional<std::chrono::milliseconds> heartbeat{};

  // Whether the lock reenters, and can be reentered by, the calling thread's other locks on the
  // key, and shares their owner on other keys. Turn it off for a lock that you move to another
  // thread or hold across a co_await.
  bool reentrant = true;
  // Acts as the Lock::owner() of another lock, possibly from another process.
  std::string owner{};
  // Describes the holder to operators and to other clients.
  std::string note{};
};

}  // namespace holdfast
