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
// Anything older has no lease left.
constexpr absl::Duration kMaxAge = absl::Hours(24 * 365);

int64_t AgeMillis(BootTime time, BootTime now) {
  return absl::ToInt64Milliseconds(time == BootTime() ? kMaxAge : now - time);
}

bool ReadAge(absl::string_view text, BootTime written_at, BootTime* time) {
  int64_t millis = 0;
  if (!absl::SimpleAtoi(text, &millis) || millis < 0) return false;
  *time = written_at - std::min(absl::Milliseconds(millis), written_at - BootTime());
  return true;
}

const Layout::Primary* FindPrimary(const Layout& layout, const std::string& id) {
  const auto it = std::ranges::find(layout.primaries, id, &Layout::Primary::id);
  return it == layout.primaries.end() ? nullptr : &*it;
}

}  // namespace

// "LOST_AGE", then a line "ID SLOTS MIGRATE_CALLS ADDSLOTS_CALLS MOVED_AGE" for each primary.
std::string EncodeLayout(const Layout& layout, BootTime now) {
  std::string text = absl::StrCat(AgeMillis(layout.lost_at, now));
  for (const Layout::Primary& primary : layout.primaries) {
    absl::StrAppend(&text, "\n", primary.id, " ", primary.slots, " ", primary.migrate_calls, " ",
                    primary.addslots_calls, " ", AgeMillis(primary.moved_at, now));
  }
  return text;
}

std::optional<Layout> DecodeLayout(absl::string_view text, BootTime written_at) {
  const std::vector<absl::string_view> lines = absl::StrSplit(text, '\n');
  Layout layout;
  if (!ReadAge(lines[0], written_at, &layout.lost_at)) return std::nullopt;
  for (size_t i = 1; i < lines.size(); ++i) {
    const std::vector<absl::string_view> words = absl::StrSplit(lines[i], ' ');
    Layout::Primary primary{.id = std::string(words[0])};
    if (words.size() < 5 || !absl::SimpleAtoi(words[1], &primary.slots) ||
        !absl::SimpleAtoi(words[2], &primary.migrate_calls) ||
        !absl::SimpleAtoi(words[3], &primary.addslots_calls) ||
        !ReadAge(words[4], written_at, &primary.moved_at)) {
      return std::nullopt;
    }
    layout.primaries.push_back(std::move(primary));
  }
  return layout;
}

Layout Inherit(Layout current, const Layout& recorded, BootTime now) {
  current.lost_at = std::max(current.lost_at, recorded.lost_at);
  for (const Layout::Primary& was : recorded.primaries) {
    if (FindPrimary(current, was.id) == nullptr) current.lost_at = now;
  }
  for (Layout::Primary& primary : current.primaries) {
    const Layout::Primary* const was = FindPrimary(recorded, primary.id);
    const bool same = was != nullptr && was->slots == primary.slots &&
                      was->migrate_calls == primary.migrate_calls;
    primary.moved_at = std::max(primary.moved_at, same ? was->moved_at : now);
    if (primary.addslots_calls > (was != nullptr ? was->addslots_calls : 0)) current.lost_at = now;
  }
  return current;
}

LayoutRecord::LayoutRecord(const std::string& prefix, const NodeSet& nodes, const Clock& clock)
    : keys_(prefix), nodes_(nodes), clock_(clock) {}

// The value is the record's lifetime in ms, a colon and the layout. Its expiry tells its age.
void LayoutRecord::Read(const std::function<void(const Layout&)>& on_layout,
                        std::function<void()> done) {
  const auto pending = std::make_shared<int>(1);
  const auto finish = [pending, done = std::move(done)] {
    if (--*pending == 0) done();
  };
  for (int slot = kCopyStride / 2; slot < kHashSlots; slot += kCopyStride) {
    Connection* const connection = nodes_.ConnectionFor(slot);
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
    if (Connection* const connection = nodes_.ConnectionFor(slot)) {
      connection->Call({"SET", keys_.OfSlot(slot).LayoutKey(), value, "PX", lifetime},
                       [](const redisReply*) {});
      connection->Flush();
    }
  }
  written_ = std::move(layout);
  written_at_ = now;
}

}  // namespace holdfast::redis
