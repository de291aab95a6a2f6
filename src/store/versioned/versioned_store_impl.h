// SPDX-License-Identifier: Apache-2.0
//
// The store: takes requests to their desks, follows the service's state, and runs the timer.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "src/store/versioned/grace_record.h"
#include "src/store/versioned/key_watch.h"
#include "src/store/versioned/record_directory.h"
#include "src/store/versioned/versioned_store.h"

namespace holdfast::versioned {

class VersionedStore final : public Store, public ServiceListener {
 public:
  VersionedStore(VersionedStoreOptions options, MakeAlarm make_alarm);
  ~VersionedStore() override { Stop(); }

  absl::Status Start(StoreListener* listener) override;
  void Submit(StoreRequest request) override { pending_.push_back(std::move(request)); }
  void Flush() override;
  std::string Describe() const override { return service_->Describe(); }
  void EndGrace() override;
  Directory* directory() override { return &directory_; }
  void Stop() override;

  void OnRevision(int64_t revision, bool replaced) override;
  void OnDataLost(const std::string& why) override;
  void OnProgress(int64_t revision) override { progress_ = revision; }
  void OnServiceUp(const std::string& detail) override;
  void OnServiceDown(const std::string& detail) override;
  void OnRecordChanged(const KeyName& name, Snapshot now) override;
  void OnRecordWanted(const KeyName& name) override;
  void OnNews(std::string news, int64_t revision) override { watch_.OnNews(news, revision); }
  void OnNewsMissed() override;
  void OnAudience(bool listening) override;

 private:
  void Ask(uint64_t id, const InspectOp& op);
  void Ask(uint64_t id, const ListOp& op);
  void Ask(uint64_t id, const SubscribeOp& op);
  void Ask(uint64_t id, const WatchOp& op);
  void EndSubscription(const KeyName& name);
  void Tell(StoreEvent::Kind kind, const std::string& detail);
  void SetUp(const std::string& detail);
  void ReportGrace();
  void ArmTimer();
  void OnTimer();
  void NoteAttempt(const AcquireOp& op);
  bool needs_beats() const { return subscriptions_ > 0 || !queued_for_.empty(); }
  void MindBeats(BootTime now);

  const std::unique_ptr<RecordService> service_;
  const Clock* const clock_;
  Outlet outlet_;
  DaemonSigns signs_;
  Desks desks_;
  DeskWorker worker_;
  KeyWatch watch_;
  GraceRecord grace_;
  RecordDirectory directory_;
  const bool has_grace_periods_;
  const std::function<void(const std::string&)> log_error_;
  const MakeAlarm make_alarm_;
  std::unique_ptr<Alarm> timer_;  // null before Start() and after Stop()

  bool up_ = false;
  bool no_grace_;
  int64_t progress_ = 0;        // so that an idle daemon notices a restore too
  bool has_lost_data_ = false;  // and the listener has not been told yet
  bool in_grace_ = false;       // as the listener was told
  std::vector<StoreRequest> pending_;
  size_t subscriptions_ = 0;
  // The keys in whose wait queues this daemon may have a place. It has no subscription to one
  // that it holds itself.
  absl::flat_hash_set<KeyName> queued_for_;
  bool reading_beats_ = false;  // more would pile up at a slow service
  BootTime next_beat_;
};

}  // namespace holdfast::versioned
