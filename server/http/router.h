// SPDX-License-Identifier: Apache-2.0
//
// Admits the requests of the HTTP API, decodes them, and starts their calls.
#pragma once

#include <cstdint>
#include <string>

#include "server/front/call_loop.h"
#include "server/front/front.h"
#include "server/hold/hold_call.h"
#include "server/http/client.h"
#include "server/http/health.h"

namespace holdfast::server {

// Used only on the HTTP thread.
class HttpRouter {
 public:
  struct Listener {
    uint32_t port = 0;  // 0: a Unix socket
    FileId socket_file;
    bool requires_certificate = false;
    // Connections with this file number or a higher one may not wait, hold or stay open, so that
    // releases still get through when descriptors run out.
    int first_reserved_file = 0;
  };

  HttpRouter(const Front& front, CallLoop* loop, const Listener& listener)
      : front_(front), loop_(*loop), listener_(listener), health_(front.loop, loop) {}

  void Handle(HttpClient& client, const HttpRequest& request);

 private:
  struct Request : Caller {
    HttpClient& client;  // it has its identity
    const HttpRequest& http;
    std::string idempotency_key;
  };

  absl::Status Identify(HttpClient& client) const;
  absl::StatusOr<Principal> Admit(HttpClient& client, const HttpRequest& request) const;
  bool HasForeignHost(const HttpClient& client, const HttpRequest& request) const;
  // `file` is the highest that the client would keep. A refused client is closed after the
  // response.
  absl::Status CheckRoomToStay(HttpClient& client, int file) const;

  // Each starts a call, or returns the error to respond with.
  absl::Status Acquire(const Request& request);
  absl::Status Hold(const Request& request);
  absl::Status Renew(const Request& request);
  absl::Status Release(const Request& request);
  absl::Status ForceRelease(const Request& request);
  absl::Status Inspect(const Request& request);

  const Front& front_;
  CallLoop& loop_;
  const Listener listener_;
  HoldsByOwner holds_;
  HttpHealth health_;
};

}  // namespace holdfast::server
