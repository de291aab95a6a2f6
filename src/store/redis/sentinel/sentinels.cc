// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/sentinel/sentinels.h"

#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "src/base/status.h"

namespace holdfast::redis {
namespace {

constexpr absl::Duration kAskEvery = absl::Seconds(1);
constexpr absl::Duration kRotateAfter = absl::Seconds(2);
constexpr absl::string_view kSwitch = "+switch-master";

// From the response to SENTINEL MASTER, which alternates names and values.
std::optional<int64_t> EpochIn(const redisReply* reply) {
  if (reply == nullptr || reply->type != REDIS_REPLY_ARRAY) return std::nullopt;
  for (size_t i = 0; i + 1 < reply->elements; i += 2) {
    int64_t epoch = 0;
    if (TextOf(reply->element[i]) == "config-epoch" &&
        absl::SimpleAtoi(TextOf(reply->element[i + 1]), &epoch)) {
      return epoch;
    }
  }
  return std::nullopt;
}

}  // namespace

Sentinels::Link::Link(Connection::Options options, uv_loop_t* loop, const Clock& clock,
                      std::function<void()> on_up, std::function<void(const std::string&)> on_down)
    : on_up_(std::move(on_up)),
      on_down_(std::move(on_down)),
      connection_(std::move(options), loop, clock, this) {}

Sentinels::Sentinels(const RedisUrl& url, const Connection::Options& options, uv_loop_t* loop,
                     const Clock& clock, OnSwitch on_switch)
    : url_(url),
      on_switch_(std::move(on_switch)),
      asking_(
          OptionsOf(options, 0), loop, clock, [this] { Ask(); },
          [this](const std::string& why) { OnAskingFailed(why); }),
      listening_(
          OptionsOf(options, 1), loop, clock,
          [this] {
            listening_.connection().Healthy();
            listening_.connection().Subscribe(kSwitch, this);
          },
          [](const std::string&) {}),
      ask_timer_(loop, [this] { Ask(); }),
      rotate_timer_(loop, [this] {
        // A slow sentinel is kept until the primary that it names has been tried.
        if (asking_.connection().connected() && waiting_.empty())
          asking_.connection().Break("the primary that it reports cannot be used");
      }) {}

void Sentinels::OnPrimaryDown() {
  if (url_.sentinels.size() > 1 && !rotate_timer_.active()) rotate_timer_.Start(kRotateAfter);
}

Connection::Options Sentinels::OptionsOf(Connection::Options options, size_t first) {
  options.is_sentinel = true;
  options.find = [this, first](size_t turn, const Connection::Found& found) {
    found(url_.SentinelAt(url_.sentinels[(first + turn) % url_.sentinels.size()]));
  };
  return options;
}

absl::Status Sentinels::Start() {
  absl::Status status = asking_.connection().Start();
  return status.ok() ? listening_.connection().Start() : status;
}

void Sentinels::Stop() {
  if (std::exchange(stopped_, true)) return;
  waiting_.clear();
  ask_timer_.Stop();
  rotate_timer_.Stop();
  asking_.connection().Stop();
  listening_.connection().Stop();
}

void Sentinels::Find(Connection::Found found) {
  if (waiting_.empty()) failures_ = 0;
  waiting_.push_back(std::move(found));
  if (asking_.connection().connected()) Ask();
}

void Sentinels::Ask() {
  if (!asking_.connection().connected() || std::exchange(asked_, true)) return;
  const auto epoch = std::make_shared<std::optional<int64_t>>();
  asking_.connection().Call({"SENTINEL", "MASTER", url_.primary_name},
                            [epoch](const redisReply* reply) { *epoch = EpochIn(reply); });
  asking_.connection().Call({"SENTINEL", "GET-MASTER-ADDR-BY-NAME", url_.primary_name},
                            [this, epoch](const redisReply* reply) {
                              asked_ = false;
                              if (reply != nullptr && !stopped_) OnResponse(reply, *epoch);
                            });
  asking_.connection().Flush();
}

void Sentinels::OnResponse(const redisReply* reply, std::optional<int64_t> epoch) {
  RedisAddress address;
  if (reply->type == REDIS_REPLY_ARRAY && reply->elements == 2 &&
      absl::SimpleAtoi(TextOf(reply->element[1]), &address.port)) {
    address.host = std::string(TextOf(reply->element[0]));
    asking_.connection().Healthy();
    ask_timer_.Start(kAskEvery);
    Learn(address, epoch);
    return Settle(url_.At(address));
  }
  const std::string at = asking_.connection().server().Describe();
  // Another sentinel may know the primary.
  asking_.connection().Break(
      IsError(reply) ? absl::StrCat("the sentinel at ", at, " returned: ", TextOf(reply))
                     : absl::StrCat("the sentinel at ", at, " monitors no primary named '",
                                    url_.primary_name, "'; check the name in the store's URL"));
}

void Sentinels::OnAskingFailed(const std::string& why) {
  ask_timer_.Stop();
  if (++failures_ < url_.sentinels.size()) return;
  failures_ = 0;
  Settle(Fail(Reason::kStoreUnreachable, "",
              absl::StrCat("no sentinel reported the primary's address; last error: ", why)));
}

void Sentinels::OnReply(const redisReply* reply) {
  // "message", the channel, "NAME OLD_HOST OLD_PORT NEW_HOST NEW_PORT"
  if (reply->elements != 3 || TextOf(reply->element[0]) != "message") return;
  const std::vector<absl::string_view> words = absl::StrSplit(TextOf(reply->element[2]), ' ');
  RedisAddress address;
  if (words.size() != 5 || words[0] != url_.primary_name ||
      !absl::SimpleAtoi(words[4], &address.port)) {
    return;
  }
  address.host = std::string(words[3]);
  // The event lacks the epoch, so a connection that waits gets its address from a sentinel.
  Learn(address, std::nullopt);
  Ask();
}

void Sentinels::Learn(const RedisAddress& address, std::optional<int64_t> epoch) {
  const bool failed_back = epoch_.has_value() && epoch > epoch_;
  const bool switched = primary_.port != 0 && (primary_ != address || failed_back);
  primary_ = address;
  epoch_ = epoch;
  if (switched) on_switch_(url_.At(address));
}

void Sentinels::Settle(const absl::StatusOr<RedisUrl>& primary) {
  for (const Connection::Found& found : std::exchange(waiting_, {})) found(primary);
}

}  // namespace holdfast::redis
