// SPDX-License-Identifier: Apache-2.0
#include "server/loop/loss_log.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "server/process/log.h"
#include "src/base/durations.h"
#include "src/engine/api/stored_note.h"

namespace holdfast::server {
namespace {

constexpr size_t kMaxSingleLines = 5;
// A batch ends after this pause, or at this age. Leases that run out during an outage are spread
// over a third of the lease.
constexpr absl::Duration kQuietPeriod = absl::Seconds(1);
constexpr absl::Duration kMaxBatchAge = absl::Seconds(30);

// Empty for a hold that a resume found missing, because this daemon never served it.
std::string AgeText(const engine::HistoryEvent& loss) {
  if (loss.granted.is_infinite()) return "";
  return DurationText(absl::Trunc(loss.at - loss.granted, absl::Milliseconds(1)));
}

void LogSingleLoss(const engine::HistoryEvent& loss) {
  const engine::NoteParts parts = engine::SplitNote(loss.note);
  LogWarn("a lock was lost",
          {{"key", loss.name.ToString()},
           {"reason", std::string(engine::kLossReasonNames[static_cast<size_t>(loss.reason)])},
           {"token", absl::StrCat(loss.token)},
           {"held_for", AgeText(loss)},
           {"owner", OwnerFingerprint(loss.owner)},
           {"session", loss.session},
           {"client", loss.actor},
           {"note", std::string(parts.note)},
           {"traceparent", std::string(parts.traceparent)}});
}

std::string ReasonCounts(const engine::LossCounts& counts) {
  std::string text;
  for (size_t reason = 1; reason < counts.size(); ++reason) {
    if (counts[reason] == 0) continue;
    absl::StrAppend(&text, text.empty() ? "" : ",", engine::kLossReasonNames[reason], ":",
                    counts[reason]);
  }
  return text;
}

}  // namespace

LossLog::LossLog(uv_loop_t* loop, const engine::EventRing* incidents)
    : incidents_(*incidents), timer_(loop, [this] { Flush(); }) {}

void LossLog::Collect(BootTime now) {
  for (next_ = std::max(next_, incidents_.begin()); next_ < incidents_.end(); ++next_) {
    const engine::HistoryEvent& event = incidents_[next_];
    if (event.kind != engine::HistoryEvent::Kind::kLost) continue;
    ++count_;
    ++by_reason_.of(event.reason);
    // Some reports are deferred, so the times are not in order.
    earliest_ = first_.empty() ? event.at : std::min(earliest_, event.at);
    latest_ = first_.empty() ? event.at : std::max(latest_, event.at);
    if (first_.size() < kMaxSingleLines) first_.push_back(event);
  }
  if (count_ > 0) timer_.Start(std::min(kQuietPeriod, first_.front().at + kMaxBatchAge - now));
}

void LossLog::Flush() {
  if (count_ > kMaxSingleLines) {
    const absl::Duration span = absl::Ceil(latest_ - earliest_, absl::Milliseconds(1));
    LogWarn("many locks were lost; `holdfast inspect KEY --history` has the details",
            {{"locks", absl::StrCat(count_)},
             {"within", DurationText(span)},
             {"reasons", ReasonCounts(by_reason_)},
             {"first_key", first_.front().name.ToString()},
             {"first_client", first_.front().actor}});
  } else {
    for (const engine::HistoryEvent& loss : first_) LogSingleLoss(loss);
  }
  count_ = 0;
  by_reason_ = {};
  first_.clear();
}

}  // namespace holdfast::server
