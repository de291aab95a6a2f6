// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/request_queue.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "absl/container/flat_hash_set.h"
#include "src/store/versioned/batch_tokens.h"

namespace holdfast::versioned {
namespace {

// More than the engine has in flight for a key, apart from renewals.
constexpr size_t kMaxBatchSize = 256;

// Renewals and releases need no token, so they pass other owners' attempts that wait for one.
void AddOvertakers(KeyEntry& entry) {
  absl::flat_hash_set<SharedText> passed;
  for (size_t i = 0;
       i < std::min(entry.waiting.size(), kMaxBatchSize) && entry.running.size() < kMaxBatchSize;) {
    QueuedRequest& next = entry.waiting[i];
    const HoldRef* const hold = std::visit(
        [](const auto& op) -> const HoldRef* {
          if constexpr (requires { op.hold; }) return &op.hold;
          return nullptr;
        },
        next.request.op);
    if (std::holds_alternative<ForceOp>(next.request.op)) return;
    if (hold == nullptr || next.followed || std::holds_alternative<AcquireOp>(next.request.op) ||
        passed.contains(hold->owner)) {
      if (hold != nullptr) passed.insert(hold->owner);
      ++i;
    } else {
      entry.running.push_back(std::move(next));
      entry.waiting.erase(entry.waiting.begin() + static_cast<std::ptrdiff_t>(i));
    }
  }
}

}  // namespace

bool IsRenewal(const QueuedRequest& queued) {
  return std::holds_alternative<RenewOp>(queued.request.op);
}

bool CanAddRenewal(const KeyEntry& entry) {
  return !entry.one_by_one && std::ranges::any_of(entry.waiting, IsRenewal) &&
         std::ranges::none_of(entry.running, IsRenewal);
}

void ReturnToWaiting(KeyEntry& entry) {
  for (; !entry.running.empty(); entry.running.pop_back()) {
    entry.waiting.push_front(std::move(entry.running.back()));
  }
}

void FillBatch(KeyEntry& entry) {
  int64_t tokens = 0;
  bool has_token = false;  // one is counted for the attempts since the last other request
  while (!entry.waiting.empty()) {
    QueuedRequest& next = entry.waiting.front();
    // An acquire that follows a release must be in the same batch, so the release counts for it.
    const bool follows = !entry.running.empty() && entry.running.back().followed;
    const auto* const acquire = std::get_if<AcquireOp>(&next.request.op);
    const bool may_begin = acquire != nullptr && acquire->is<operation::Acquire>();
    // Of several mutexes or readers in a row, at most one begins an ownership.
    const bool needs_token =
        next.followed || (may_begin && !follows && (acquire->mode == Mode::kPermit || !has_token));
    if (!follows && entry.running.size() >= kMaxBatchSize) break;
    if (needs_token && tokens++ == kTokensPerWrite) break;
    has_token = may_begin || (has_token && acquire != nullptr && acquire->attempt() != nullptr);
    entry.running.push_back(std::move(next));
    entry.waiting.pop_front();
    if (entry.one_by_one) break;
  }
  if (entry.one_by_one) {
    entry.running.back().followed = false;
  } else {
    AddOvertakers(entry);
  }
}

}  // namespace holdfast::versioned
