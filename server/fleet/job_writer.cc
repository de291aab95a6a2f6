// SPDX-License-Identifier: Apache-2.0
#include "server/fleet/job_writer.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "server/process/log.h"
#include "src/engine/telemetry/telemetry.h"

namespace holdfast::server {
namespace {

constexpr absl::Duration kJobRoundInterval = absl::Milliseconds(250);
constexpr uint64_t kJobEventsPerRound = 1024;
constexpr size_t kJobKeysPerRound = 16;
constexpr size_t kMaxUnsentJobKeys = 1024;
// Most stores rewrite a whole entry for an append. So after a burst, a key is written this rarely.
constexpr absl::Duration kJobWriteInterval = absl::Seconds(5);
constexpr int kJobWriteBurst = 8;

Directory::Change JobChange(Directory::Change::Kind kind, std::string entry, std::string lines) {
  return {.kind = kind,
          .table = Directory::Table::kHistory,
          .name = std::move(entry),
          .value = std::move(lines),
          .keep = kKeepJobs};
}

// Keeps to the size of an entry.
void AppendJobLines(const std::string& lines, std::string& to) {
  if (lines.empty()) return;
  to = ValueAfter(JobChange(Directory::Change::Kind::kAppend, "", lines), std::move(to));
}

}  // namespace

JobWriter::JobWriter(const FleetContext* context)
    : context_(*context),
      events_(context->engine.telemetry().history.jobs),
      timer_(context->loop, [this] { OnTimer(); }) {}

void JobWriter::OnTimer() {
  const BootTime now = context_.clock.Now();
  std::erase_if(rested_at_, [now](const auto& key) { return key.second <= now; });
  if (!has_work()) return;
  timer_.Start(kJobRoundInterval);
  Collect(kJobEventsPerRound);
  if (requests_ > 0 || !context_.engine.status().store_up) return;
  size_t sent = 0;
  for (size_t left = order_.size(); left > 0 && sent < kJobKeysPerRound; --left) {
    KeyName name = std::move(order_.front());
    order_.pop_front();
    if (TakeTurn(name, now)) {
      ++sent;
      Send(name);
    } else {
      order_.push_back(std::move(name));
    }
  }
}

void JobWriter::SignOff(std::function<void()> done) {
  Collect(events_.end());
  on_written_ = std::move(done);
  ++requests_;
  for (const KeyName& name : std::exchange(order_, {})) Send(name);
  EndRequest();
}

void JobWriter::Collect(uint64_t max_events) {
  using Kind = engine::HistoryEvent::Kind;
  const Moment now = context_.Now();
  const auto this_daemon =
      std::make_shared<engine::ClientInfo>(engine::ClientInfo{.daemon_id = context_.daemon_id});
  next_ = std::max(next_, events_.begin());
  for (const uint64_t end = std::min(events_.end(), next_ + max_events); next_ < end; ++next_) {
    engine::HistoryEvent event = events_[next_];
    if (event.client == nullptr) event.client = this_daemon;
    Lines lines;
    // A refusal that takes a start back must not be pushed out before that start.
    (event.hold_id.empty() ? lines.refusals : lines.runs) = EncodeEvent(event, now);
    if (event.kind == Kind::kReleased && event.exit_code.value_or(0) == 0)
      lines.success = lines.runs;
    Add(event.name, lines, /*newer=*/true);
  }
}

void JobWriter::Add(const KeyName& name, const Lines& lines, bool newer) {
  if (!unsent_.contains(name)) {
    if (unsent_.size() >= kMaxUnsentJobKeys) return;
    order_.push_back(name);
  }
  Lines& waiting = unsent_[name];
  AppendJobLines(lines.runs, waiting.runs);
  AppendJobLines(lines.refusals, waiting.refusals);
  if (!lines.success.empty() && (newer || waiting.success.empty())) waiting.success = lines.success;
}

bool JobWriter::TakeTurn(const KeyName& name, BootTime now) {
  BootTime& rested_at = rested_at_.try_emplace(name, now).first->second;
  if (rested_at - now > (kJobWriteBurst - 1) * kJobWriteInterval) return false;
  rested_at = rested_at + kJobWriteInterval;
  return true;
}

void JobWriter::Send(const KeyName& name) {
  ++requests_;
  auto on_slot = [this, name, lines = std::move(unsent_.extract(name).mapped())](
                     const absl::StatusOr<JobSlot>& slot) {
    if (slot.ok()) {
      Write(name, *slot, lines);
    } else if (!absl::IsOutOfRange(slot.status())) {
      Add(name, lines, /*newer=*/false);
    } else if (!std::exchange(has_warned_, true)) {
      LogWarn("the history of jobs is full, so some keys are not recorded",
              {{"key", name.ToString()}});
    }
    EndRequest();
  };
  ClaimJobSlot(context_, name, /*monitored=*/false, std::move(on_slot));
}

void JobWriter::Write(const KeyName& name, const JobSlot& slot, const Lines& lines) {
  using Kind = Directory::Change::Kind;
  const auto write = [&](Kind kind, std::string entry, std::string Lines::*part) {
    if ((lines.*part).empty()) return;
    Lines again;
    again.*part = lines.*part;
    ++requests_;
    context_.directory.Write(JobChange(kind, std::move(entry), lines.*part),
                             [this, name, again = std::move(again)](const absl::Status& status) {
                               if (!status.ok()) Add(name, again, /*newer=*/false);
                               EndRequest();
                             });
  };
  write(Kind::kAppend, slot.runs_entry(), &Lines::runs);
  write(Kind::kAppend, slot.refusals_entry(), &Lines::refusals);
  write(Kind::kPut, slot.success_entry(), &Lines::success);
}

void JobWriter::EndRequest() {
  if (--requests_ == 0 && on_written_ != nullptr) std::exchange(on_written_, nullptr)();
}

}  // namespace holdfast::server
