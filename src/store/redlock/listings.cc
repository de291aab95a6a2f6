// SPDX-License-Identifier: Apache-2.0
#include "src/store/redlock/listings.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/hash/hash.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "src/base/limits.h"

namespace holdfast::redlock {
namespace {

constexpr size_t kMaxListings = 32;
constexpr size_t kMaxSeenKeys = 200'000;

}  // namespace

// A cursor is "LISTING LISTED", followed by " SERVER CURSOR" while a server is being listed.
void Listings::List(uint64_t request, ListOp op) {
  const auto step = std::make_shared<Step>();
  step->request = request;
  const std::vector<std::string> parts = absl::StrSplit(op.cursor, absl::MaxSplits(' ', 3));
  if (parts.size() < 2 || !absl::SimpleAtoi(parts[0], &step->listing) ||
      !absl::SimpleAtoi(parts[1], &step->listed)) {
    step->listing = coordinator_.NewId();
  }
  size_t current = 0;
  const bool continues = parts.size() == 4 && absl::SimpleAtoi(parts[2], &current);
  op.cursor = continues ? parts[3] : "";
  for (size_t i = 0; i < members_.size(); ++i) {
    if (continues ? i != current : (step->listed >> i & 1) != 0) continue;
    ++step->unanswered;
    members_[i]->Ask(op, [this, step, i](Result result) { OnKeys(step, i, std::move(result)); });
  }
  if (step->unanswered == 0) Finish(*step);
}

void Listings::OnKeys(const StepPtr& step, size_t member, Result result) {
  if (step->has_keys) return;
  const auto* page = std::get_if<ListPage>(&result);
  if (page == nullptr) {
    if (--step->unanswered == 0) coordinator_.Answer(step->request, std::move(result));
    return;
  }
  step->has_keys = true;
  std::string& cursor = step->page.next_cursor;
  if (!page->next_cursor.empty()) {
    cursor = absl::StrCat(step->listing, " ", step->listed, " ", member, " ", page->next_cursor);
  } else if (const uint64_t listed = step->listed | uint64_t{1} << member; !IsComplete(listed)) {
    cursor = absl::StrCat(step->listing, " ", listed);
  }
  if (seen_.size() >= kMaxListings && !seen_.contains(step->listing)) seen_.erase(seen_.begin());
  absl::flat_hash_set<size_t>& seen = seen_[step->listing];
  step->unanswered = 0;
  for (const KeyReport& key : page->keys) {
    const size_t hash = absl::Hash<KeyName>()(key.name);
    if (seen.size() < kMaxSeenKeys ? !seen.insert(hash).second : seen.contains(hash)) continue;
    ++step->unanswered;
    broadcasts_.Inspect(key.name,
                        [this, step](Result report) { OnInspected(*step, std::move(report)); });
  }
  if (step->unanswered == 0) Finish(*step);
}

void Listings::OnInspected(Step& step, Result result) {
  if (auto* report = std::get_if<KeyReport>(&result); report != nullptr && !report->free()) {
    report->holders.resize(std::min(report->holders.size(), limits::kMaxHoldersInAnswer));
    step.page.keys.push_back(std::move(*report));
  }
  const auto* failure = std::get_if<StoreFailure>(&result);
  if (failure != nullptr && failure->kind != StoreFailureKind::kWrongType) step.failure = *failure;
  if (--step.unanswered == 0) Finish(step);
}

void Listings::Finish(Step& step) {
  if (step.failure.has_value() || step.page.next_cursor.empty()) seen_.erase(step.listing);
  if (step.failure.has_value()) return coordinator_.Answer(step.request, *step.failure);
  std::sort(step.page.keys.begin(), step.page.keys.end(),
            [](const KeyReport& a, const KeyReport& b) { return a.name < b.name; });
  coordinator_.Answer(step.request, std::move(step.page));
}

// A server in its grace period may have lost its copies, so it does not count.
bool Listings::IsComplete(uint64_t listed) const {
  size_t intact = 0;
  bool others_are_up = false;
  for (size_t i = 0; i < members_.size(); ++i) {
    if ((listed >> i & 1) == 0) {
      others_are_up = others_are_up || members_[i]->up();
    } else if (members_[i]->grace() == absl::ZeroDuration()) {
      ++intact;
    }
  }
  return !others_are_up || intact > members_.size() - QuorumOf(members_.size());
}

}  // namespace holdfast::redlock
