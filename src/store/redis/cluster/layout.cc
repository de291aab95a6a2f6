// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/cluster/layout.h"

#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace holdfast::redis {
namespace {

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

}  // namespace holdfast::redis
