// SPDX-License-Identifier: Apache-2.0
//
// Renews and releases sessionless locks at whichever daemon responds. For one thread.
#pragma once

#include <functional>
#include <vector>

#include "client/lib/client.h"
#include "client/lib/dialer.h"

namespace holdfast::cli {

class LeaseClient {
 public:
  explicit LeaseClient(client::DialOptions options) : dialer_(std::move(options)) {}

  // Each retries through an outage for the connect timeout.
  absl::StatusOr<v1::RenewResponse> Renew(const v1::Grant& grant);
  absl::Status Release(const v1::Grant& grant);

  // Renews each lock until it has ended, or until `should_stop`, which is polled.
  void KeepAlive(std::vector<v1::Grant> grants, const std::function<bool()>& should_stop);

 private:
  absl::Status Retry(const std::function<absl::Status(client::Client&)>& call);

  client::Dialer dialer_;
  size_t turn_ = 0;
  std::shared_ptr<grpc::Channel> channel_;
};

}  // namespace holdfast::cli
