// SPDX-License-Identifier: Apache-2.0
#include "src/store/versioned/grace_record.h"

#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "src/base/limits.h"

namespace holdfast::versioned {

GraceRecord::GraceRecord(RecordService* service, const Clock* clock, absl::Duration max_lease,
                         OnChange on_change)
    : service_(*service), clock_(*clock), max_lease_(max_lease), on_change_(std::move(on_change)) {}

void GraceRecord::NoteLoss() {
  version_ = {};
  stated_ = absl::ZeroDuration();
  until_ = std::max(until_, clock_.Now() + max_lease_);
  announcing_ = true;
  ending_ = false;
}

void GraceRecord::Watch(std::function<void()> done) {
  service_.Watch(GraceRecordName(), [this, done = std::move(done)](const Reply& reply) {
    if (reply.kind != Reply::Kind::kFailed) {
      Learn(reply.now);
    } else if (reply.failure.kind == StoreFailureKind::kUnreachable) {
      return;
    }
    done();
    Sync();
  });
}

void GraceRecord::Learn(const Snapshot& record) {
  if (std::exchange(version_, record.version) == record.version) return;
  ending_ = false;
  const BootTime before = until_;
  int64_t millis = 0;
  if (!version_.exists()) {
    stated_ = absl::ZeroDuration();
    if (!announcing_) until_ = BootTime();
  } else {
    stated_ = absl::SimpleAtoi(record.value, &millis) ? absl::Milliseconds(millis) : max_lease_;
    stated_ = std::min(stated_, limits::kMaxMaxLease);
    until_ = std::max(until_, clock_.Now() + stated_);
  }
  if (until_ != before) on_change_();
}

void GraceRecord::End() {
  if (std::exchange(until_, BootTime()) == BootTime()) return;
  announcing_ = false;
  ending_ = true;
  on_change_();
  Sync();
}

void GraceRecord::OnTimer() {
  if (until_ <= clock_.Now()) End();
  Sync();
}

void GraceRecord::Sync() {
  announcing_ = announcing_ && stated_ < max_lease_;
  ending_ = ending_ && version_.exists();
  if (writing_ || !(announcing_ || ending_)) return;
  writing_ = true;
  const absl::Duration length =
      announcing_ ? absl::Ceil(max_lease_, absl::Milliseconds(1)) : absl::ZeroDuration();
  const std::string value = announcing_ ? absl::StrCat(absl::ToInt64Milliseconds(length)) : "";
  service_.Commit({.name = GraceRecordName(), .expected = version_, .value = value, .keep = length},
                  [this, length](const Reply& reply) {
                    writing_ = false;
                    if (reply.kind == Reply::Kind::kFailed) return;
                    if (reply.kind == Reply::Kind::kConflict) {
                      Learn(reply.now);
                    } else {
                      version_ = reply.now.version;
                      stated_ = length;
                    }
                    Sync();
                  });
}

}  // namespace holdfast::versioned
