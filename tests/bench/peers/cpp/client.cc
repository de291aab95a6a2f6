// SPDX-License-Identifier: Apache-2.0
//
// Holdfast among those that compare.py measures: peer_client ADDRESS[,ADDRESS...]. ../README.md
// says what a line asks for and what is answered.
#include <cstdio>
#include <future>
#include <iostream>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "tests/bench/crowd.h"
#include "tests/bench/pairs.h"
#include "tests/bench/redis_floor.h"
#include "tests/bench/report.h"
#include "tests/bench/use.h"

namespace {

using namespace holdfast::bench;

constexpr int kInFlight = 64;

struct Answer {
  double value = 0;
  double grants = 0;
};

// Plain scripts on all primaries of a cluster at once. Each of `pairs` is PORT=KEY.
absl::StatusOr<Answer> PlainPairs(const std::vector<std::string>& pairs, absl::Duration span) {
  std::map<int, std::vector<std::string>> keys_by_port;
  for (const std::string& pair : pairs) {
    const std::pair<std::string, std::string> parts = absl::StrSplit(pair, '=');
    int port = 0;
    if (!absl::SimpleAtoi(parts.first, &port)) return absl::InvalidArgumentError(pair);
    keys_by_port[port].push_back(parts.second);
  }
  std::vector<std::future<absl::StatusOr<double>>> loads;
  for (const auto& [port, keys] : keys_by_port) {
    RedisPlace place;
    place.port = static_cast<uint16_t>(port);
    loads.push_back(std::async(std::launch::async, [place, keys = keys, span] {
      return RedisPairsPerSecond(place, keys, span);
    }));
  }
  Answer total;
  for (auto& load : loads) {
    const absl::StatusOr<double> per_second = load.get();
    if (!per_second.ok()) return per_second.status();
    total.value += *per_second;
  }
  total.grants = total.value * absl::ToDoubleSeconds(span);
  return total;
}

absl::StatusOr<Answer> Carry(const std::string& load, const std::vector<std::string>& addresses,
                             absl::Duration span) {
  const std::string& address = addresses.front();
  if (load == "plain") return PlainPairs(addresses, span);
  if (load == "alone" || load == "pairs") {
    const auto result = StreamPairs(address, load == "alone" ? 1 : kInFlight, span);
    if (!result.ok()) return result.status();
    return Answer{load == "alone" ? Median(result->micros) : result->per_second, result->count};
  }
  if (load == "handoff" || load == "fifo") {
    const auto ordering =
        load == "fifo" ? holdfast::v1::ORDERING_FIFO : holdfast::v1::ORDERING_BARGING;
    const auto result = Crowd(addresses, 16, ordering, span);
    if (!result.ok()) return result.status();
    return Answer{result->handoffs / absl::ToDoubleSeconds(span), result->grants};
  }
  const auto result = UseOfDaemon(address, span);
  if (!result.ok()) return result.status();
  return Answer{result->percent, result->grants};
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2) return 64;
  std::string load;
  for (double seconds = 0; std::cin >> load >> seconds;) {
    const auto answer = Carry(load, absl::StrSplit(argv[1], ','), absl::Seconds(seconds));
    if (!answer.ok()) {
      std::fprintf(stderr, "%s\n", std::string(answer.status().message()).c_str());
      return 1;
    }
    std::printf("%f %f\n", answer->value, answer->grants);
    std::fflush(stdout);
  }
  return 0;
}
