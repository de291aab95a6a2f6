// SPDX-License-Identifier: Apache-2.0
//
// The store itself (redlock_store.h says what it promises): asks all servers, and answers when a
// quorum has.
//
// Requests of one key are begun in their order, and none while an acquire of that key is not
// decided, which may take a second round. Only a renewal passes other owners' requests. A server
// carries out what it is asked in the order in which it is asked, so what is undone or agreed on
// there comes after what it is about, also where the answer is late.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/store/alarm.h"
#include "src/store/redlock/acquires.h"
#include "src/store/redlock/broadcasts.h"
#include "src/store/redlock/listings.h"
#include "src/store/redlock/membership.h"
#include "src/store/redlock/quorum_directory.h"
#include "src/store/redlock/redlock_store.h"

namespace holdfast::redlock {

class Redlock final : public Store, private Member::Owner, private Coordinator {
 public:
  Redlock(RedlockOptions options, std::vector<std::unique_ptr<Store>> servers,
          const MakeAlarm& make_alarm);
  ~Redlock() override { Stop(); }

  absl::Status Start(StoreListener* listener) override;
  void Submit(StoreRequest request) override { queue_.push_back(std::move(request)); }
  void Flush() override;
  void EndGrace() override {
    for (const auto& member : members_) member->EndGrace();
  }
  Directory* directory() override { return &directory_; }
  std::vector<StoreMember> members() const override;
  std::string Describe() const override;
  void Stop() override;

 private:
  // What waits behind an acquire of the same key.
  struct Lane {
    bool acquires = true;
    SharedText owner;  // of that acquire
    std::deque<StoreRequest> waiting;

    bool MayBePassedBy(const Op& op) const;
  };

  void Begin(StoreRequest request);
  void Carry(StoreRequest request);

  void OnMemberEvent(size_t member, StoreEvent event) override;
  void MindHealth();
  void MindMembership();
  void MindBacklogs();
  void MindGrace();
  void FailAll();
  void OnAlarm();
  void SetAlarm();
  bool AnyUnsent() const;

  // Coordinator
  void Answer(uint64_t id, Result result) override;
  void Emit(StoreEvent event) override;
  uint64_t NewId() override { return next_id_++; }
  std::string NewOp() override;
  void WaitForRest(uint64_t id, const Votes& votes) override;
  void OnAcquireBegun(const HoldRef& hold) override;
  void OnAcquireDecided(const KeyName& name) override;
  void Proceed() override;
  absl::Duration Pause() const override;

  const RedlockOptions options_;
  const Clock& clock_;
  Members members_;
  Membership membership_;
  Mending mending_;
  Broadcasts broadcasts_;
  Listings listings_;
  Watches watches_;
  Notifications notifications_;
  Turns turns_;
  Acquires acquires_;
  QuorumDirectory directory_;
  std::unique_ptr<Alarm> alarm_;
  StoreListener* listener_ = nullptr;

  bool started_ = false;  // it was up once
  bool up_ = false;
  std::string why_down_;
  std::string last_change_;                  // of a server's health
  BootTime grace_until_;                     // the beginning of time: a quorum grants
  std::optional<std::string> grace_detail_;  // that may have changed
  const std::string life_;
  uint64_t next_id_ = 1;
  std::vector<StoreRequest> queue_;
  absl::flat_hash_map<KeyName, Lane> lanes_;
  std::vector<KeyName> decided_lanes_;
  // Until when the rest is waited for, of those of which a quorum has answered.
  std::multimap<BootTime, uint64_t> patience_;
};

}  // namespace holdfast::redlock
