// SPDX-License-Identifier: Apache-2.0
//
// A private daemon for a test. Link holdfast::testing; it works with any test framework.
//
//   auto server = holdfast::TestServer::Start().value();
//   holdfast::LockClient client = server.NewClient().value();
//   holdfast::Lock lock = client.Acquire("k").value();
//   server.Lose("k").IgnoreError();  // IsLost(lock.Check())
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "holdfast/lock_client.h"

namespace holdfast {

// With neither `address` nor `binary`, a server uses the running daemon at HOLDFAST_TEST_ADDRESS,
// or else starts HOLDFAST_TEST_BINARY, or else holdfastd from PATH.
struct TestServerOptions {
  // A running daemon, used with a fresh namespace. It must need neither TLS nor a token.
  std::string address{};
  // The path of the holdfastd to start.
  std::string binary{};
  // Further flags for the daemon. They have no effect on one that is already running.
  std::vector<std::string> flags{};
};

// A daemon with an empty store. It exits with this process, however abruptly that ends, unless a
// child that was forked without exec lives on. The daemon and the clients ignore the environment's
// HOLDFAST_* settings. Thread-safe. A moved-from server may only be destroyed or assigned to.
class TestServer {
 public:
  // Returns when the daemon is serving. If it fails, the status has its standard error.
  static absl::StatusOr<TestServer> Start(TestServerOptions options = {});

  TestServer(TestServer&&) noexcept;
  TestServer& operator=(TestServer&&) noexcept;
  ~TestServer();

  // For code that creates its own client. An empty namespace is the daemon's default.
  const std::string& address() const;
  const std::string& key_namespace() const;

  // A client that is closed with the server, which sets its `addresses` and `key_namespace`.
  absl::StatusOr<LockClient> NewClient(ClientOptions options = {});

  // Makes the key busy until the result is released. Fails with IsBusy if it is held already.
  absl::StatusOr<Lock> Hold(const std::string& key);

  // Takes the key from all its holders, whose locks are lost as "FORCED", and frees it. On return,
  // the locks of this server's clients report the loss and stop is requested; other clients are
  // notified shortly afterwards. kNotFound: nobody holds it.
  absl::Status Lose(const std::string& key);

  // Closes the clients, stops the daemon and removes its files, as the destructor does. It does
  // nothing the second time, or in a forked child.
  void Stop();

 private:
  class Impl;
  explicit TestServer(std::unique_ptr<Impl> impl);

  std::unique_ptr<Impl> impl_;
};

}  // namespace holdfast
