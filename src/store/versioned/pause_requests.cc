// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/pause_requests.h"

#include <algorithm>
#include <bit>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "src/store/versioned/state_codec.h"

namespace holdfast::versioned {
namespace {

// A request's key is "SIZE/NAMESPACE/KEY", and its value is the length in ms. SIZE is the number of
// bits in that length, so a request that exists already is nearly as good as a new one.
constexpr char kPausesNamespace[] = "!pauses";
constexpr absl::Duration kKeepRequest = absl::Seconds(5);

// A write can make another daemon's fail for as long as that one's round trip, so a few writes each
// second can starve it. The listings of a daemon that writes less often are a share of its writes.
constexpr int kWritesPerListing = 16;
constexpr int kSteadyWritesPerListing = 4;
constexpr absl::Duration kLongestSteadyGap = absl::Milliseconds(500);
constexpr absl::Duration kListingInterval = absl::Milliseconds(100);
constexpr int kMaxPages = 8;
constexpr size_t kMaxCountedKeys = 4096;

}  // namespace

void PauseRequests::Ask(const KeyName& name, absl::Duration length) {
  const auto millis = static_cast<uint64_t>(absl::ToInt64Milliseconds(length)) + 1;
  Commit({.name = {kPausesNamespace,
                   absl::StrCat(std::bit_width(millis), "/", name.ns, "/", name.key)},
          .expected = {},
          .value = absl::StrCat(millis),
          .keep = kKeepRequest});
}

void PauseRequests::NoteWrite(const KeyName& name, bool had_conflict, BootTime now) {
  if (writes_.size() == kMaxCountedKeys) writes_.clear();
  Writes& writes = writes_[name];
  const bool is_steady = now - std::exchange(writes.last, now) < kLongestSteadyGap;
  if (++writes.count > 2 || had_conflict) {
    busy_writes_ += is_steady ? kWritesPerListing / kSteadyWritesPerListing : 1;
  }
  if (busy_writes_ < kWritesPerListing || is_listing_ || now < next_listing_) return;
  busy_writes_ = 0;
  is_listing_ = true;
  next_listing_ = now + kListingInterval;
  ListFrom("", kMaxPages);
}

void PauseRequests::ListFrom(const std::string& cursor, int pages_left) {
  service_.List(kPausesNamespace, "", cursor, [this, pages_left](const Page& page) {
    absl::btree_map<KeyName, absl::Duration> longest;
    for (const auto& [request, record] : page.records) {
      const std::vector<std::string> parts =
          absl::StrSplit(request.key.view(), absl::MaxSplits('/', 2));
      uint32_t millis = 0;
      if (parts.size() != 3 || !absl::SimpleAtoi(record.value, &millis)) continue;
      const KeyName name{parts[1], parts[2]};
      if (!writes_.contains(name)) continue;
      longest[name] = std::clamp(absl::Milliseconds(millis), longest[name], kLongestPause);
      Commit({.name = request, .expected = record.version, .value = "", .keep = {}});
    }
    for (const auto& [name, length] : longest) on_request_(name, length);
    if (!page.next_cursor.empty() && pages_left > 1) {
      return ListFrom(page.next_cursor, pages_left - 1);
    }
    is_listing_ = false;
    writes_.clear();
  });
}

void PauseRequests::Commit(Change change) {
  const KeyName name = change.name;
  if (!in_flight_.insert(name).second) return;
  service_.Commit(std::move(change),
                  [this, name](const Reply& /*reply*/) { in_flight_.erase(name); });
}

}  // namespace holdfast::versioned
