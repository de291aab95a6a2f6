// SPDX-License-Identifier: Apache-2.0
#include "tests/bench/redis_floor.h"

#include <hiredis/async.h>
#include <poll.h>

#include <algorithm>
#include <array>
#include <string>

#include "absl/strings/str_cat.h"
#include "src/base/clock.h"
#include "tests/bench/plain_scripts.h"

namespace holdfast::bench {
namespace {

constexpr int kSilenceLimitMs = 10'000;
constexpr int kRenewalsPerCall = 128;
constexpr int kCallsAtOnce = 16;

struct Scripts {
  std::string acquire;
  std::string release;
};

std::string CallOf(const std::string& sha, absl::string_view key) {
  return Wire({"EVALSHA", sha, "1", key, kPlainOwner, kPlainLeaseMs});
}

// One asynchronous connection, and the smallest loop there is: what the answers of one read bring
// about goes out in one write.
class RedisPairsLoad {
 public:
  RedisPairsLoad(redisAsyncContext* context, const Scripts& scripts,
                 const std::vector<std::string>& keys)
      : context_(context) {
    for (const std::string& key : keys) {
      pairs_.push_back({this, {CallOf(scripts.acquire, key), CallOf(scripts.release, key)}, 0});
    }
    context_->ev.data = this;
    context_->ev.addWrite = [](void* self) { static_cast<RedisPairsLoad*>(self)->writing_ = true; };
    context_->ev.delWrite = [](void* self) {
      static_cast<RedisPairsLoad*>(self)->writing_ = false;
    };
  }

  absl::StatusOr<double> Run(absl::Duration span) {
    const BootTime begin = clock_.Now();
    end_ = begin + span;
    writing_ = true;  // connecting ends with the first write
    for (Pair& pair : pairs_) Send(pair);
    while (busy_ > 0) {
      if (writing_) redisAsyncHandleWrite(context_);
      pollfd ready = {context_->c.fd, static_cast<short>(writing_ ? POLLIN | POLLOUT : POLLIN), 0};
      if (poll(&ready, 1, kSilenceLimitMs) != 1) return RedisFailed("no answer");
      if ((ready.revents & POLLIN) != 0) redisAsyncHandleRead(context_);
      if (failed_) return RedisFailed("a pair failed");
    }
    return static_cast<double>(count_) / absl::ToDoubleSeconds(clock_.Now() - begin);
  }

 private:
  struct Pair {
    RedisPairsLoad* load;
    std::array<std::string, 2> wires;  // acquire, release
    size_t next;
  };

  void Send(Pair& pair) {
    ++busy_;
    const std::string& wire = pair.wires[pair.next];
    redisAsyncFormattedCommand(context_, OnReply, &pair, wire.data(), wire.size());
  }

  static void OnReply(redisAsyncContext*, void* data, void* of) {
    auto* reply = static_cast<redisReply*>(data);
    Pair& pair = *static_cast<Pair*>(of);
    RedisPairsLoad& load = *pair.load;
    --load.busy_;
    const bool acquired = pair.next == 0;
    if (reply == nullptr || reply->integer != (acquired ? -1 : 1)) {
      load.failed_ = true;
      return;
    }
    pair.next = acquired ? 1 : 0;
    if (!acquired) ++load.count_;
    if (acquired || load.clock_.Now() < load.end_) load.Send(pair);
  }

  const MachineClock clock_;
  redisAsyncContext* const context_;
  std::vector<Pair> pairs_;
  bool writing_ = false;
  bool failed_ = false;
  size_t busy_ = 0;
  int64_t count_ = 0;
  BootTime end_;
};

}  // namespace

absl::StatusOr<double> RedisPairsPerSecond(const RedisPlace& place, int in_flight,
                                           absl::Duration span) {
  std::vector<std::string> keys;
  keys.reserve(static_cast<size_t>(in_flight));
  for (int i = 0; i < in_flight; ++i) keys.push_back(absl::StrCat("bench:floor:", i));
  return RedisPairsPerSecond(place, keys, span);
}

absl::StatusOr<double> RedisPairsPerSecond(const RedisPlace& place,
                                           const std::vector<std::string>& keys,
                                           absl::Duration span) {
  RedisConnection loader(place);
  const absl::StatusOr<std::string> acquire = loader.Load(kPlainAcquire);
  if (!acquire.ok()) return acquire.status();
  const absl::StatusOr<std::string> release = loader.Load(kPlainRelease);
  if (!release.ok()) return release.status();
  redisAsyncContext* context = place.path.empty() ? redisAsyncConnect("127.0.0.1", place.port)
                                                  : redisAsyncConnectUnix(place.path.c_str());
  if (context == nullptr || context->err != 0) return RedisFailed("cannot connect");
  RedisPairsLoad load(context, {*acquire, *release}, keys);
  const absl::StatusOr<double> result = load.Run(span);
  redisAsyncFree(context);
  return result;
}

absl::Status RenewPlainly(const RedisPlace& place, int count,
                          const std::function<std::string(int)>& name_of, absl::string_view field,
                          absl::Duration lease) {
  RedisConnection redis(place);
  const absl::StatusOr<std::string> script = redis.Load(kPlainRenewals);
  if (!script.ok()) return script.status();
  const std::string lease_ms = absl::StrCat(absl::ToInt64Milliseconds(lease));
  for (int next = 0; next < count;) {
    std::string wires;
    int calls = 0;
    for (; calls < kCallsAtOnce && next < count; ++calls) {
      std::vector<std::string> keys;
      for (; next < count && keys.size() < kRenewalsPerCall; ++next) keys.push_back(name_of(next));
      const std::string number = absl::StrCat(keys.size());
      std::vector<absl::string_view> args = {"EVALSHA", *script, number};
      args.insert(args.end(), keys.begin(), keys.end());
      args.insert(args.end(), {field, lease_ms});
      absl::StrAppend(&wires, Wire(args));
    }
    const std::vector<int64_t> renewed = redis.Numbers(wires, calls);
    if (std::count(renewed.begin(), renewed.end(), RedisConnection::kNoNumber) > 0) {
      return RedisFailed("no answer");
    }
  }
  return absl::OkStatus();
}

}  // namespace holdfast::bench
