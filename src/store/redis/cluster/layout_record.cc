// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/layout_record.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace holdfast::redis {
namespace {

// The copies are in the slots 1024, 3072 and so on. This is part of the stored format.
constexpr int kCopyStride = 2048;
constexpr absl::Duration kMinRewriteInterval = absl::Seconds(1);
constexpr absl::Duration kMaxRewriteInterval = absl::Seconds(10);

// A full Redis lets a script go on after a first write.
constexpr char kSetDated[] =
    "local time = redis.call('TIME') redis.call('PERSIST', KEYS[1]) redis.call('SET', KEYS[1], "
    "ARGV[1] .. string.format('%.0f', time[1] * 1000 + time[2] / 1000))";

// The response to TIME, in ms.
std::optional<int64_t> MillisOf(const redisReply* reply) {
  int64_t seconds = 0;
  int64_t micros = 0;
  if (reply == nullptr || reply->elements != 2 ||
      !absl::SimpleAtoi(TextOf(reply->element[0]), &seconds) ||
      !absl::SimpleAtoi(TextOf(reply->element[1]), &micros)) {
    return std::nullopt;
  }
  return seconds * 1000 + micros / 1000;
}

// The value is "0:LAYOUT LIFETIME WRITTEN", in ms by the server's clock. A daemon older than 0.5.0
// takes that for a new record. It writes "LIFETIME:LAYOUT" itself, with an expiry that gives the
// age.
struct Copy {
  std::optional<int64_t> read_at;
  std::string value;

  // Nothing if the record is out of date or malformed.
  std::optional<absl::Duration> Age(int64_t ttl) const {
    int64_t lifetime = 0;
    if (!absl::SimpleAtoi(value.substr(0, value.find(':')), &lifetime)) return std::nullopt;
    if (lifetime != 0 && ttl == -1) return absl::ZeroDuration();  // replaced since it was read
    if (lifetime != 0) return absl::Milliseconds(lifetime) - absl::Milliseconds(ttl);
    const std::vector<absl::string_view> words = absl::StrSplit(value, ' ');
    int64_t written = 0;
    if (words.size() < 3 || !absl::SimpleAtoi(words[words.size() - 2], &lifetime) ||
        !absl::SimpleAtoi(words.back(), &written)) {
      return std::nullopt;
    }
    const absl::Duration age =
        absl::Milliseconds(read_at.value_or(written)) - absl::Milliseconds(written);
    if (age > absl::Milliseconds(lifetime)) return std::nullopt;
    return age;
  }
};

}  // namespace

void LayoutRecord::Read(const std::function<void(const Layout&)>& on_layout,
                        std::function<void()> done) {
  const auto pending = std::make_shared<int>(1);
  const auto finish = [pending, done = std::move(done)] {
    if (--*pending == 0) done();
  };
  for (int slot = kCopyStride / 2; slot < kHashSlots; slot += kCopyStride) {
    Connection* const connection = connection_for_(slot);
    if (connection == nullptr) continue;
    const std::string key = keys_.OfSlot(slot).LayoutKey();
    // In this order, a record that is replaced in between can only seem newer.
    const auto copy = std::make_shared<Copy>();
    connection->Call({"TIME"},
                     [copy](const redisReply* reply) { copy->read_at = MillisOf(reply); });
    connection->Call({"GET", key},
                     [copy](const redisReply* reply) { copy->value = std::string(TextOf(reply)); });
    const auto on_expiry = [=, this](const redisReply* reply) {
      const bool is_read = reply != nullptr && reply->type == REDIS_REPLY_INTEGER;
      if (const auto age = is_read ? copy->Age(reply->integer) : std::nullopt) {
        const BootTime now = clock_.Now();
        const BootTime written_at = now - std::clamp(*age, absl::ZeroDuration(), now - BootTime());
        const std::string text = copy->value.substr(copy->value.find(':') + 1);
        if (const auto layout = DecodeLayout(text, written_at)) on_layout(*layout);
      }
      finish();
    };
    if (connection->Call({"PTTL", key}, on_expiry)) ++*pending;
    connection->Flush();
  }
  finish();
}

void LayoutRecord::Write(Layout layout, absl::Duration max_lease) {
  const BootTime now = clock_.Now();
  if (now < written_at_ + (layout == written_ ? kMaxRewriteInterval : kMinRewriteInterval)) return;
  const std::string undated =
      absl::StrCat("0:", EncodeLayout(layout, now), " ",
                   absl::ToInt64Milliseconds(max_lease + 2 * kMaxRewriteInterval), " ");
  for (int slot = kCopyStride / 2; slot < kHashSlots; slot += kCopyStride) {
    if (Connection* const connection = connection_for_(slot)) {
      connection->Call({"EVAL", kSetDated, "1", keys_.OfSlot(slot).LayoutKey(), undated},
                       [](const redisReply*) {});
      connection->Flush();
    }
  }
  written_ = std::move(layout);
  written_at_ = now;
}

}  // namespace holdfast::redis
