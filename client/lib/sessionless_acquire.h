// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <stop_token>
#include <string>
#include <variant>
#include <vector>

#include "client/lib/unary_calls.h"

namespace holdfast::client {

// One sessionless acquire over all its attempts. They share a command id and an owner, by which any
// daemon recognizes a repeat, so a lost response never leads to a second hold. For one thread at a
// time.
class SessionlessAcquire {
 public:
  using Request = std::variant<v1::AcquireRequest, v1::AcquireAllRequest>;
  using Response = std::variant<v1::AcquireResponse, v1::AcquireAllResponse>;

  // Sets the request's wait and command id, and a random owner if it has none.
  SessionlessAcquire(UnaryCalls& calls, Request request, std::string client_name = "");

  // Call it once. `wait` may be infinite. A busy key is a response, and a grant is still valid.
  absl::StatusOr<Response> Run(absl::Duration wait, const RetryPolicy& policy,
                               const std::stop_token& stop);
  // Until when all keys of the grant may be relied on.
  BootTime valid_until() const;
  // When the request that got the response was sent.
  BootTime sent() const { return sent_; }

  // Whether it was granted, or may have been without a response.
  bool may_hold() const { return unanswered_ || !grants_.empty(); }
  // For a caller that gives up: releases the grant, after fetching it if its response was lost.
  // Takes at most the connect timeout. If it fails, the lease ends the hold.
  void Undo(const RetryPolicy& policy);

 private:
  void BeginCommand();
  absl::Status Attempt(BootTime deadline, const std::stop_token& stop);
  absl::Status Send(absl::Duration wait, const std::stop_token& stop);
  void ReleaseGrants(const RetryPolicy& policy, const std::stop_token& stop);

  UnaryCalls& calls_;
  Request request_;
  const std::string client_name_;
  const bool has_own_owner_;  // the caller's, which every command keeps
  Response response_;
  std::vector<v1::Grant> grants_;
  BootTime sent_;
  bool unanswered_ = false;
};

}  // namespace holdfast::client
