// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <stop_token>
#include <string>

#include "client/lib/dialer.h"
#include "holdfast/lock_client.h"

namespace holdfast::client {

// Implements LockClient::Observe.
absl::Status ObserveElection(Dialer& dialer, const std::string& key_namespace,
                             const std::string& key, const LeaderCallback& on_change,
                             const std::stop_token& stop);

}  // namespace holdfast::client
