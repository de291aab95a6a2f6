// SPDX-License-Identifier: Apache-2.0
//
// ZooKeeper forgets nothing by itself. So each daemon looks through a few records now and then, and
// removes those that need not be kept any longer: what daemons left behind that died.
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/store/zookeeper/record_text.h"
#include "src/store/zookeeper/zookeeper_service_impl.h"

namespace holdfast::zookeeper {
namespace {

constexpr size_t kRecordsAtOnce = 64;
constexpr size_t kShardsAtOnce = 4;

}  // namespace

void ZooKeeperService::OnUpkeep() {
  // Daemons that were started together do not go in step.
  const double part = static_cast<double>(random_() % 1024) / 1023.0;
  upkeep_.Start(upkeep_interval_ * (0.5 + part));
  ReadClock();
  publisher_->Maintain();
  ForgetOldRecords();
  connection_.session()->Flush();
}

// Whoever has no revisions of his own to tell ages by needs others'. One node is written for all,
// by whoever finds that nobody did since the last look.
void ZooKeeperService::ReadClock() {
  connection_.session()->Exists(paths_.Clock(), false, [this](const Answer& answer) {
    if (answer.code != ZOK) return;
    const bool stands = std::exchange(clock_seen_, answer.stat.mzxid) == answer.stat.mzxid;
    ages_.Note(clock_seen_, clock_->Now());
    listener_->OnProgress(clock_seen_);
    if (stands || leader_clock_.NeedsSample(clock_->Now())) WriteClock();
  });
}

void ZooKeeperService::WriteClock() {
  connection_.session()->Set(paths_.Clock(), [this, sent = clock_->Now()](const Answer& answer) {
    if (answer.code != ZOK) return;
    clock_seen_ = answer.stat.mzxid;
    ages_.Note(clock_seen_, clock_->Now());
    listener_->OnProgress(clock_seen_);
    leader_clock_.NoteWrite(clock_seen_, answer.stat.mtime, sent, clock_->Now());
  });
}

void ZooKeeperService::ForgetOldRecords() {
  Session* const session = connection_.session();
  if (namespaces_.empty()) {
    return session->Children(paths_.Records(), false, [this](Answer answer) {
      namespaces_ = std::move(answer.children);
      upkeep_cursor_.clear();
    });
  }
  ListingRequest request{.folder = absl::StrCat(paths_.Records(), "/", namespaces_.back()),
                         .prefix = "",
                         .cursor = upkeep_cursor_,
                         .most_records = kRecordsAtOnce,
                         .most_shards = kShardsAtOnce};
  ListRecords(session, std::move(request), [this](const FoundPage& page) {
    if (page.code != ZOK) return;
    upkeep_cursor_ = page.next_cursor;
    if (upkeep_cursor_.empty() && !namespaces_.empty()) namespaces_.pop_back();
    const BootTime now = clock_->Now();
    for (const FoundRecord& found : page.records) {
      const std::optional<RecordText> record = DecodeRecord(found.data);
      if (!record.has_value() || ages_.AgeOf(found.stat.mzxid, now) <= record->keep) continue;
      Transaction transaction;
      transaction.Check(fence_);
      transaction.Delete(absl::StrCat(found.path, "/", record->marker), -1);
      transaction.Delete(found.path, found.stat.version);
      connection_.session()->Run(transaction, nullptr);
    }
  });
}

}  // namespace holdfast::zookeeper
