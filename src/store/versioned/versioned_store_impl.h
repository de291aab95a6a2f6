// SPDX-License-Identifier: Apache-2.0
//
// The store's parts: requests and events (versioned_store.cc), the steps of a key (desk_work.cc),
// what is done without being asked for (upkeep.cc).
#pragma once

#include <uv.h>

#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "src/base/large_map.h"
#include "src/store/versioned/daemon_signs.h"
#include "src/store/versioned/desk.h"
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
  void Stop() override;

  void OnServiceUp(const std::string& detail) override;
  void OnServiceDown(const std::string& detail) override;
  void OnRecordChanged(const KeyName& name, Snapshot now) override;
  void OnNews(std::string news, int64_t revision) override;
  void OnNewsMissed() override;
  void OnAudience(bool listening) override;

 private:
  // ---- versioned_store.cc
  void Ask(uint64_t id, const ListOp& op);
  void Ask(uint64_t id, const SubscribeOp& op);
  void Ask(uint64_t id, const WatchOp& op);
  void EndSubscription(const KeyName& name);
  void EndWatching();
  CodecTime CodecNow() const;
  void Answer(uint64_t id, decltype(StoreReply::result) result);
  void Tell(StoreEvent::Kind kind, const std::string& detail);
  void Wake(const KeyName& name, const std::string& daemon);

  // ---- desk_work.cc
  Desk& DeskOf(const KeyName& name);
  void Work(Desk& desk);
  // `fresh`: the state was read since the requests at work came.
  void Try(Desk& desk, bool fresh);
  void Write(Desk& desk);
  // Nothing changes by them: the answers hold where the record is as they were told.
  void Confirm(Desk& desk, bool fresh);
  void OnWritten(Desk& desk, const Reply& reply);
  void OnRead(Desk& desk, const Reply& reply);
  // The record is not as the requests at work were told: they are carried out anew.
  void OnOutdated(Desk& desk, const Snapshot& now);
  // Notes a state that is not older than the known one, and tells of what others did.
  void Learn(Desk& desk, const Snapshot& now);
  void TellOfChange(const Desk& desk, const KeyState& before);
  void Deliver(Desk& desk);
  void Refuse(Desk& desk, const StoreFailure& failure);
  void NoteGranted(Desk& desk);
  void WatchRecord(Desk& desk);
  // Nothing is left to do for it: it is kept where somebody needs to know, or forgotten.
  void PutAside(Desk& desk);

  // ---- upkeep.cc
  void SetAlarm(Desk& desk, BootTime at);
  void ArmTimer();
  void OnTimer();
  void MindBeats(BootTime now);
  void KeepListening(BootTime now);
  void LookThrough(const std::string& ns, const std::string& prefix, const std::string& cursor);
  void LookOutFor(const KeyNews& news);
  void Forget(Desk& desk);

  const std::unique_ptr<RecordService> service_;
  const Clock* const clock_;
  const WallClock* const wall_clock_;
  const std::function<uint64_t()> random_;
  const std::function<uint64_t()> new_tag_;
  const MakeAlarm make_alarm_;
  std::unique_ptr<Alarm> timer_;  // null before Start() and after Stop()
  StoreListener* listener_ = nullptr;
  bool up_ = false;

  std::vector<StoreRequest> pending_;
  LargeMap<KeyName, std::unique_ptr<Desk>> desks_;
  absl::btree_set<std::pair<BootTime, KeyName>> alarms_;
  size_t remembered_ = 0;  // desks that are
  size_t looked_after_ = 0;

  DaemonSigns signs_;
  size_t subscriptions_ = 0;
  BootTime next_beat_;

  bool listening_ = false;  // this daemon watches
  BootTime next_listen_;    // when it tells the service so again
  bool audience_ = false;   // somebody does
  std::set<std::pair<std::string, std::string>> looked_through_;
};

}  // namespace holdfast::versioned
