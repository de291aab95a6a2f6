// SPDX-License-Identifier: Apache-2.0
//
// What a program gets that speaks to Redis itself, without a daemon and without its promises: a
// plain counter in a hash for each lock, with an expiry, changed by small scripts.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "tests/bench/redis_connection.h"

namespace holdfast::bench {

// Pairs of acquire and release a second, pipelined over one connection with `in_flight` of them
// going on, each on a key of its own.
absl::StatusOr<double> RedisPairsPerSecond(const RedisPlace& place, int in_flight,
                                           absl::Duration span);
// The same with one pair going on for each of these keys.
absl::StatusOr<double> RedisPairsPerSecond(const RedisPlace& place,
                                           const std::vector<std::string>& keys,
                                           absl::Duration span);

// Microseconds of one pair after the other with nothing else going on.
absl::StatusOr<std::vector<double>> RedisPairMicros(const RedisPlace& place, absl::Duration span);

// The same of one script that takes the key from one owner and gives it to the next, `pause` after
// the one before.
absl::StatusOr<std::vector<double>> RedisHandoffMicros(const RedisPlace& place, absl::Duration span,
                                                       absl::Duration pause = absl::ZeroDuration());

// Renews `count` keys once, many a call, and looks only whether each has a field.
absl::Status RenewPlainly(const RedisPlace& place, int count,
                          const std::function<std::string(int)>& name_of, absl::string_view field,
                          absl::Duration lease);

}  // namespace holdfast::bench
