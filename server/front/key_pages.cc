// SPDX-License-Identifier: Apache-2.0
#include "server/front/key_pages.h"

#include <utility>

namespace holdfast::server {
namespace {

constexpr size_t kMaxAwaitedKeys = 256;

}  // namespace

engine::List KeyPages::Next(engine::CommandHead head) const {
  if (store_listed_) return {std::move(head), ns_, *awaited_.begin(), "", /*exact=*/true};
  return {std::move(head), ns_, prefix_, cursor_};
}

std::vector<engine::InspectAnswer> KeyPages::Take(engine::ListAnswer page) {
  if (store_listed_) {
    awaited_.erase(awaited_.begin());
    std::erase_if(page.keys, [](const engine::InspectAnswer& key) {
      return key.report.free() && key.queue_length == 0;
    });
    return std::move(page.keys);
  }
  for (const SharedText& key : page.awaited) {
    if (include_awaited_ && awaited_.size() < kMaxAwaitedKeys) awaited_.emplace(key);
  }
  for (const engine::InspectAnswer& key : page.keys)
    awaited_.erase(std::string(key.report.name.key));
  cursor_ = std::move(page.next_cursor);
  store_listed_ = cursor_.empty();
  return std::move(page.keys);
}

}  // namespace holdfast::server
