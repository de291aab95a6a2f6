// SPDX-License-Identifier: Apache-2.0
//
// TLS for connections to Redis. The server's certificate must be valid and name the URL's host. For
// a cluster's node at an IP address, it may name the node's announced hostname instead.
#pragma once

#include <memory>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "src/store/redis/net/redis_url.h"

struct redisContext;
struct ssl_ctx_st;

namespace holdfast::redis {

class TlsContext {
 public:
  // Reads the URL's certificate files. An error names the file that cannot be used.
  static absl::StatusOr<std::unique_ptr<TlsContext>> Create(const RedisUrl& url);
  ~TlsContext();

  // Sets the server of the next handshake, and reloads the files if they changed. If they are
  // unusable, as in the middle of a rotation, the old ones stay in use.
  void Prepare(const RedisUrl& server);

  // Begins the handshake on a context whose socket is connected.
  absl::Status Begin(redisContext* context) const;

 private:
  explicit TlsContext(ssl_ctx_st* ctx) : ctx_(ctx) {}

  ssl_ctx_st* ctx_;  // owned
  std::string host_;
  std::string hostname_;
  std::string file_versions_;
};

// Why OpenSSL last failed on this thread; empty if it did not. Clears the error.
std::string TakeTlsError();

}  // namespace holdfast::redis
