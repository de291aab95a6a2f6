// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/grace_record.h"

#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "src/base/limits.h"
#include "src/store/versioned/state_codec.h"

namespace holdfast::versioned {
namespace {

// It has to last until the next daemon starts, which may be that of a weekly job.
constexpr absl::Duration kKeepStart = absl::Hours(24 * 8);

// Its value is the revision of the grace record, a space, and the writer's Unix time in ms.
KeyName StartRecordName() { return {GraceRecordName().ns, "start"}; }

bool IsUnreachable(const Reply& reply) {
  return reply.kind == Reply::Kind::kFailed && reply.failure.kind == StoreFailureKind::kUnreachable;
}

}  // namespace

GraceRecord::GraceRecord(RecordService* service, const Clock* clock, const WallClock* wall_clock,
                         absl::Duration max_lease, OnChange on_change)
    : service_(*service),
      clock_(*clock),
      wall_clock_(wall_clock),
      max_lease_(max_lease),
      on_change_(std::move(on_change)) {}

void GraceRecord::NoteLoss() {
  version_ = {};
  stated_ = absl::ZeroDuration();
  earliest_end_ = clock_.Now() + max_lease_;
  until_ = latest_end_ = std::max(until_, earliest_end_);
  announcing_ = restarting_ = true;
  has_read_since_loss_ = false;
  ending_ = false;
}

void GraceRecord::Watch(std::function<void()> done) {
  as_of_ = 0;  // a restored service has lower revisions
  start_.reset();
  watching_start_ = true;  // not before the grace record is known
  service_.Watch(GraceRecordName(), [this, done = std::move(done)](const Reply& reply) {
    if (IsUnreachable(reply)) return;
    if (reply.kind != Reply::Kind::kFailed) Learn(reply.now);
    const auto finish = [this, done] {
      if (until_ <= clock_.Now()) End();
      done();
      Sync();
    };
    watching_start_ = false;
    version_.exists() ? WatchStart(finish) : finish();
  });
}

// Only a read has the age on every service.
void GraceRecord::WatchStart(const std::function<void()>& done) {
  watching_start_ = true;
  service_.Watch(StartRecordName(), [this, done](const Reply& watched) {
    if (IsUnreachable(watched)) return;
    if (watched.kind == Reply::Kind::kFailed) return done();
    LearnStart(watched.now);
    if (!watched.now.version.exists()) return done();
    writing_start_ = true;  // one request at a time
    service_.Read(StartRecordName(), [this, done](const Reply& read) {
      writing_start_ = false;
      if (IsUnreachable(read)) return;
      const bool is_current = start_.has_value() && start_->version == read.now.version;
      if (read.kind != Reply::Kind::kFailed && is_current) LearnStart(read.now);
      done();
    });
    service_.Flush();
  });
  service_.Flush();
}

void GraceRecord::OnRecordChanged(const KeyName& name, const Snapshot& record) {
  name == GraceRecordName() ? Learn(record) : LearnStart(record);
  Sync();
}

void GraceRecord::Learn(const Snapshot& record) {
  // A watch can lag behind the responses. Its old removal must not end a new grace period.
  if (record.as_of != 0 && record.as_of < as_of_) return;
  as_of_ = record.as_of;
  const bool was_read = std::exchange(has_read_since_loss_, true);
  if (std::exchange(version_, record.version) == record.version) return;
  ending_ = false;
  int64_t millis = 0;
  if (!version_.exists()) {
    stated_ = absl::ZeroDuration();
    if (!announcing_) latest_end_ = earliest_end_ = BootTime();
  } else {
    stated_ = absl::SimpleAtoi(record.value, &millis) ? absl::Milliseconds(millis) : max_lease_;
    stated_ = std::min(stated_, limits::kMaxMaxLease);
    latest_end_ = std::max(until_, clock_.Now() + stated_);
    // The first version may be from a backup, and look long over to a daemon that starts now.
    if (was_read && stated_ >= max_lease_) announcing_ = false;
  }
  UpdateEnd();
}

void GraceRecord::LearnStart(const Snapshot& record) {
  const std::pair<absl::string_view, absl::string_view> words = absl::StrSplit(record.value, ' ');
  Start start{record.version, 0, clock_.Now()};
  int64_t unix_ms = 0;
  if (absl::SimpleAtoi(words.second, &unix_ms) &&
      absl::SimpleAtoi(words.first, &start.of_revision)) {
    start.written_by = clock_.Now() - AgeOf(record, unix_ms, UnixMillis());
  }
  if (start_.has_value() && start_->version == record.version) {
    start.written_by = std::min(start.written_by, start_->written_by);
  }
  start_ = std::move(start);
  UpdateEnd();
}

void GraceRecord::UpdateEnd() {
  BootTime end = latest_end_;
  if (end != BootTime() && version_.exists() && start_.has_value() &&
      start_->of_revision == version_.revision) {
    // An end in the past must not be taken for "no grace period", which would leave the record.
    const BootTime by_start = std::max(start_->written_by + stated_, clock_.Now());
    end = std::min(end, std::max(by_start, earliest_end_));
  }
  if (std::exchange(until_, end) != end) on_change_();
}

void GraceRecord::End() {
  if (std::exchange(until_, BootTime()) == BootTime()) return;
  latest_end_ = earliest_end_ = BootTime();
  announcing_ = restarting_ = false;
  ending_ = true;
  on_change_();
  Sync();
}

void GraceRecord::OnTimer() {
  if (until_ <= clock_.Now()) End();
  Sync();
}

void GraceRecord::Sync() {
  ending_ = ending_ && version_.exists();
  SyncStart();
  if (writing_ || !(announcing_ || ending_)) return;
  writing_ = true;
  const absl::Duration length =
      announcing_ ? absl::Ceil(std::max(max_lease_, stated_), absl::Milliseconds(1))
                  : absl::ZeroDuration();
  const std::string value = announcing_ ? absl::StrCat(absl::ToInt64Milliseconds(length)) : "";
  service_.Commit(
      {.name = GraceRecordName(), .expected = version_, .value = value, .keep = length},
      [this, value](const Reply& reply) {
        writing_ = false;
        if (reply.kind == Reply::Kind::kFailed) return;
        const bool is_done = reply.kind == Reply::Kind::kDone;
        if (is_done && !value.empty()) announcing_ = false;
        // Others count from this write, so this daemon must not remove it earlier.
        Learn(is_done ? Snapshot{reply.now.version, value, reply.now.as_of} : reply.now);
        Sync();
      });
}

// Only the length of the pause depends on the start record, so a failed write waits for the timer.
void GraceRecord::SyncStart() {
  const bool runs = version_.exists() && until_ != BootTime();
  if (runs && !watching_start_) return WatchStart([this] { SyncStart(); });
  if (!start_.has_value() || writing_start_ || writing_ || announcing_) return;
  const bool is_due = runs ? restarting_ || start_->of_revision != version_.revision
                           : !version_.exists() && start_->version.exists();
  if (!is_due) return;
  writing_start_ = true;
  const std::string value = runs ? absl::StrCat(version_.revision, " ", UnixMillis()) : "";
  const Change change{.name = StartRecordName(),
                      .expected = start_->version,
                      .value = value,
                      .keep = runs ? kKeepStart : absl::ZeroDuration()};
  service_.Commit(change, [this, value, expected = change.expected](const Reply& reply) {
    writing_start_ = false;
    if (reply.kind == Reply::Kind::kFailed) return;
    const bool is_done = reply.kind == Reply::Kind::kDone;
    if (is_done && !value.empty()) restarting_ = false;
    // Otherwise the watch has brought this state already, or a later one.
    if (!start_.has_value() || start_->version != expected) return;
    LearnStart(is_done ? Snapshot{reply.now.version, value} : reply.now);
  });
}

}  // namespace holdfast::versioned
