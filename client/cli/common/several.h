// SPDX-License-Identifier: Apache-2.0
//
// One key or several, taken alike: a request for one becomes one for all, and
// the answers of both kinds one kind.
#pragma once

#include <stop_token>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/cli/common/mode.h"
#include "holdfast/v1/requests.pb.h"

namespace holdfast::cli {

struct Taken {
  // In the order of the keys; empty: `refusal` says why.
  std::vector<v1::Grant> grants;
  std::string busy_key;
  v1::AcquireResponse refusal;
};

Taken ToTaken(v1::AcquireResponse answer, const std::string& key);
Taken ToTaken(v1::AcquireAllResponse answer);

// The same request for its key and more of them, all in the same mode.
v1::AcquireAllRequest ForAll(const v1::AcquireRequest& one, const ModeOptions& mode,
                             const std::vector<std::string>& more_keys);

// A request's wait is bounded, so --wait=forever takes one request after another.
absl::Duration WaitOfRequest(absl::Duration remaining);
bool WaitGoesOn(const Taken& taken, absl::Duration wait);

// `taker`: a Session.
template <typename Taker>
absl::StatusOr<Taken> Take(Taker& taker, const v1::AcquireRequest& request, const ModeOptions& mode,
                           const std::vector<std::string>& more_keys, const std::stop_token& stop) {
  if (more_keys.empty()) {
    auto answer = taker.Acquire(request, stop);
    if (!answer.ok()) return answer.status();
    return ToTaken(*std::move(answer), request.key());
  }
  auto answer = taker.AcquireAll(ForAll(request, mode, more_keys), stop);
  if (!answer.ok()) return answer.status();
  return ToTaken(*std::move(answer));
}

}  // namespace holdfast::cli
