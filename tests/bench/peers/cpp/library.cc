// SPDX-License-Identifier: Apache-2.0
//
// The C++ library beside a plain lock on hiredis: peer_library holdfast|redis HOST:PORT. It knows
// the loads `alone`, `background` and `pairs` of ../README.md.
#include <hiredis/hiredis.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdlib>
#include <functional>
#include <iostream>
#include <memory>
#include <random>
#include <string>
#include <thread>
#include <vector>

#include "holdfast/lock_client.h"

namespace {

using Clock = std::chrono::steady_clock;
using Seconds = std::chrono::duration<double>;
// Acquires and releases a key, for one thread.
using Pair = std::function<void(const std::string&)>;
using Connect = std::function<Pair()>;

constexpr int kInFlight = 64;
constexpr char kUnlock[] =
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0";

void Require(bool ok, absl::string_view failure) {
  if (ok) return;
  std::cerr << failure << "\n";
  std::_Exit(1);
}

// All threads share one client.
Connect Holdfast(const std::string& address, bool background) {
  auto created =
      holdfast::LockClient::Create({.addresses = {address}, .background_release = background});
  Require(created.ok(), created.status().message());
  const auto client = std::make_shared<holdfast::LockClient>(*std::move(created));
  return [client] {
    return [client](const std::string& key) {
      auto lock = client->Acquire(key);
      const absl::Status status = lock.ok() ? lock->Release() : lock.status();
      Require(status.ok(), status.message());
    };
  };
}

template <typename... Arguments>
std::shared_ptr<redisReply> Command(redisContext& redis, const char* format, Arguments... values) {
  auto* const reply = static_cast<redisReply*>(redisCommand(&redis, format, values...));
  Require(reply != nullptr, redis.errstr);
  return {reply, freeReplyObject};
}

// Each thread has its own connection.
Pair Redis(const std::string& address) {
  const size_t colon = address.rfind(':');
  const std::shared_ptr<redisContext> redis(
      redisConnect(address.substr(0, colon).c_str(), std::stoi(address.substr(colon + 1))),
      redisFree);
  const std::string script = Command(*redis, "SCRIPT LOAD %s", kUnlock)->str;
  return [redis, script,
          random = std::mt19937_64(std::random_device()())](const std::string& key) mutable {
    const std::string owner = std::to_string(random());
    const auto set = Command(*redis, "SET %s %s NX PX 30000", key.c_str(), owner.c_str());
    Require(set->type == REDIS_REPLY_STATUS, "the key is busy");
    const auto deleted =
        Command(*redis, "EVALSHA %s 1 %s %s", script.c_str(), key.c_str(), owner.c_str());
    Require(deleted->integer == 1, "the lock was lost");
  };
}

void Alone(const Connect& connect, Seconds span) {
  static int64_t keys = 0;
  const Pair pair = connect();
  std::vector<double> micros;
  for (const auto end = Clock::now() + span; micros.empty() || Clock::now() < end;) {
    const auto begin = Clock::now();
    pair("alone-" + std::to_string(++keys));
    micros.push_back(1e6 * Seconds(Clock::now() - begin).count());
  }
  std::ranges::sort(micros);
  std::cout << micros[micros.size() / 2] << " " << micros.size() << std::endl;
}

void Pairs(const Connect& connect, Seconds span) {
  std::atomic<int64_t> done = 0;
  const auto end = Clock::now() + span;
  std::vector<std::jthread> threads;
  threads.reserve(kInFlight);
  for (int i = 0; i < kInFlight; ++i) {
    threads.emplace_back([&, key = "own-" + std::to_string(i)] {
      for (const Pair pair = connect(); Clock::now() < end; ++done) pair(key);
    });
  }
  threads.clear();
  std::cout << static_cast<double>(done) / span.count() << " " << done << std::endl;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 3) return 64;
  const std::string kind = argv[1];
  const std::string address = argv[2];
  std::string load;
  for (double seconds = 0; std::cin >> load >> seconds;) {
    Require(load == "alone" || load == "background" || load == "pairs", "unknown load " + load);
    const Connect connect = kind == "redis" ? Connect([&] { return Redis(address); })
                                            : Holdfast(address, load == "background");
    (load == "pairs" ? Pairs : Alone)(connect, Seconds(seconds));
  }
  return 0;
}
