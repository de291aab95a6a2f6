// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/layout_record.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace holdfast::redis {
namespace {

// The copies are in the slots 1024, 3072 and so on. This is part of the stored format.
constexpr int kCopyStride = 2048;
constexpr absl::Duration kMinRewriteInterval = absl::Seconds(1);
constexpr absl::Duration kMaxRewriteInterval = absl::Seconds(10);

}  // namespace

// The value is the record's lifetime in ms, a colon and the layout. Its expiry gives its age.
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
    // Asked second, so a record that is replaced in between can only seem newer.
    const auto value = std::make_shared<std::string>();
    connection->Call({"GET", key},
                     [value](const redisReply* reply) { *value = std::string(TextOf(reply)); });
    const auto on_expiry = [=, this](const redisReply* reply) {
      const std::pair<absl::string_view, absl::string_view> parts =
          absl::StrSplit(*value, absl::MaxSplits(':', 1));
      int64_t lifetime = 0;
      if (reply != nullptr && reply->type == REDIS_REPLY_INTEGER &&
          absl::SimpleAtoi(parts.first, &lifetime)) {
        const absl::Duration age =
            absl::Milliseconds(lifetime) - absl::Milliseconds(reply->integer);
        const BootTime now = clock_.Now();
        const BootTime written_at = now - std::clamp(age, absl::ZeroDuration(), now - BootTime());
        if (const auto layout = DecodeLayout(parts.second, written_at)) on_layout(*layout);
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
  const std::string lifetime =
      absl::StrCat(absl::ToInt64Milliseconds(max_lease + 2 * kMaxRewriteInterval));
  const std::string value = absl::StrCat(lifetime, ":", EncodeLayout(layout, now));
  for (int slot = kCopyStride / 2; slot < kHashSlots; slot += kCopyStride) {
    if (Connection* const connection = connection_for_(slot)) {
      connection->Call({"SET", keys_.OfSlot(slot).LayoutKey(), value, "PX", lifetime},
                       [](const redisReply*) {});
      connection->Flush();
    }
  }
  written_ = std::move(layout);
  written_at_ = now;
}

}  // namespace holdfast::redis
