// SPDX-License-Identifier: Apache-2.0
//
// The Redlock store; redlock_store.h has its contract. It owns the parts, routes each request to
// one of them, and reports the store as up while a quorum is, this daemon has joined
// (membership.h), and no server is listed twice.
//
// A key's requests start in the order of submission. None starts while an acquire of that key is
// undecided, which can take two rounds of requests to the servers (acquires.h). Only a renewal
// overtakes other owners' requests. Each server applies requests in order, so an undo or a second
// round follows the first round there, even if the first response is late.
#pragma once

#include <cstdint>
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
#include "src/store/redlock/key_backlog.h"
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
  void Begin(StoreRequest request);
  void Dispatch(StoreRequest request);

  void OnMemberEvent(size_t member, StoreEvent event) override;
  void UpdateHealth();
  void UpdateMembership();
  void UpdateLagging();
  void UpdateGrace();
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
  void OnAcquireBegun(const AcquireOp& op) override;
  void OnAcquireDecided(const AcquireOp& op, const Result& result) override;
  void Proceed() override;
  absl::Duration Pause() const override;

  const RedlockOptions options_;
  const Clock& clock_;
  Members members_;
  Membership membership_;
  ReadRepair read_repair_;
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
  bool up_ = false;       // only while a quorum of the members is up
  std::string why_down_;
  std::string last_change_;                  // of a server's health
  BootTime grace_until_;                     // BootTime(): a quorum can grant
  std::optional<std::string> grace_detail_;  // set if the grace period may have changed
  const std::string op_prefix_;
  uint64_t next_id_ = 1;
  std::vector<StoreRequest> queue_;
  absl::flat_hash_map<KeyName, KeyBacklog> backlogs_;  // of keys with an undecided acquire
  std::vector<KeyName> decided_keys_;
  // The ids of undecided rounds, by the time at which they stop waiting for slow servers.
  std::multimap<BootTime, uint64_t> round_timeouts_;
};

}  // namespace holdfast::redlock
