// SPDX-License-Identifier: Apache-2.0
#include "server/fleet/history_writer.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "src/engine/telemetry/telemetry.h"

namespace holdfast::server {
namespace {

// They keep a mass loss from slowing the loop or the store.
constexpr absl::Duration kHistoryInterval = absl::Milliseconds(250);
constexpr uint64_t kMaxEventsCollected = 512;
constexpr size_t kMaxHistoryWrites = 16;

}  // namespace

HistoryWriter::HistoryWriter(const FleetContext* context)
    : context_(*context),
      incidents_(context->engine.telemetry().history.incidents),
      timer_(context->loop, [this] { OnTimer(); }) {}

void HistoryWriter::OnTimer() {
  if (incidents_.end() == next_ && unsent_.empty() && writing_ == 0) return;
  timer_.Start(kHistoryInterval);
  Collect(kMaxEventsCollected);
  if (writing_ == 0) Send(kMaxHistoryWrites);
}

void HistoryWriter::SignOff(std::function<void()> done) {
  Collect(incidents_.end());
  Send(unsent_.size());
  if (writing_ == 0) return done();
  on_written_ = std::move(done);
}

void HistoryWriter::Collect(uint64_t max_events) {
  const Moment now = context_.Now();
  const auto this_daemon =
      std::make_shared<engine::ClientInfo>(engine::ClientInfo{.daemon_id = context_.daemon_id});
  next_ = std::max(next_, incidents_.begin());
  for (const uint64_t end = std::min(incidents_.end(), next_ + max_events); next_ < end; ++next_) {
    engine::HistoryEvent event = incidents_[next_];
    if (event.client == nullptr) event.client = this_daemon;
    const std::string line = EncodeEvent(event, now);
    Add(HistoryNameOf(event.name), line);
    Add(kLatestHistory, line);
  }
}

void HistoryWriter::Add(const std::string& name, std::string lines) {
  std::string& waiting = unsent_[name];
  waiting = ValueAfter(
      {.kind = Directory::Change::Kind::kAppend, .name = name, .value = std::move(lines)},
      std::move(waiting));
}

void HistoryWriter::Send(size_t max_writes) {
  std::map<std::string, std::string> batch;
  // From the end, so that "latest" comes first.
  while (!unsent_.empty() && batch.size() < max_writes) {
    batch.insert(unsent_.extract(std::prev(unsent_.end())));
  }
  writing_ += batch.size();
  for (const auto& entry : batch) {
    const auto on_done = [this, entry](const absl::Status& status) {
      if (!status.ok()) Add(entry.first, entry.second);
      if (--writing_ == 0 && on_written_ != nullptr) std::exchange(on_written_, nullptr)();
    };
    context_.directory.Write({.kind = Directory::Change::Kind::kAppend,
                              .table = Directory::Table::kHistory,
                              .name = entry.first,
                              .value = entry.second,
                              .keep = kKeepHistory},
                             on_done);
  }
}

}  // namespace holdfast::server
