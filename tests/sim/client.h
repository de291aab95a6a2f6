// SPDX-License-Identifier: Apache-2.0
//
// An application that acquires, re-enters, feeds, renews and releases locks at random, and checks
// that each response fits its request. Subclasses carry its commands to the daemons.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "holdfast/v1/session.pb.h"
#include "tests/sim/checker.h"
#include "tests/sim/fleet.h"

namespace holdfast::sim {

// What the clients of a scenario do.
struct Workload {
  int64_t keys = kMaxKeys;
  std::vector<absl::Duration> leases;
  Nanos gap = 225 * kMillisecond;  // between two acts of a client, on average
  Nanos longest_wait = 3 * kSecond;
  Nanos longest_work = 0;  // under one lock
  // A client that is not erratic has one burst of holds or commands for each key, each under an
  // owner of its own, and always sends its progress heartbeats and acknowledges losses.
  bool erratic = false;
  bool revocable = true;  // some holds have a progress heartbeat or a short max hold
  bool retries_with_other_terms = false;  // of sessionless acquires
  // Most acquires have this mode, and many no owner.
  std::optional<Mode> usual_mode;
  // A steady client with a session sends so many acquires of a key at once, and so their releases.
  int64_t burst = 1;
  // For erratic clients:
  bool all_modes = false;
  bool fifo = false;
  bool multi_key = false;
  bool long_waits = false;  // some outlast the delay of a lost notification

  double drift = kUsualDrift;
  Nanos link_delay = 2 * kMillisecond;
};

class Client : public Holder {
 public:
  const std::vector<Hold>& holds() const override { return holds_; }

  // From now on it only releases what it has, and what it still gets.
  void Settle() { settling_ = true; }
  bool idle() const { return !process_->alive() || (holds_.empty() && requests_.empty()); }
  // Whether it has been waiting since `then` to acquire only this key.
  bool WaitsFor(const KeyName& name, Nanos then) const;
  void Freeze(Nanos time);
  // Its process ends. `noticed`: its connections are closed, instead of falling silent.
  virtual void Exit(bool noticed);
  // After Exit.
  void Restart();

  const std::string& name() const { return name_; }
  ClientLink& link(size_t address) { return links_[address]; }

 protected:
  struct Request {
    uint64_t id = 0;
    v1::SessionCommand command;
    Nanos sent_at = 0;
    // If this is the last release of a hold: that hold, and until when it would be valid.
    std::optional<Hold> released = std::nullopt;
    BootTime valid_until = {};
  };

  // The arguments outlive it.
  Client(World* world, const Workload* workload, Fleet* fleet, Checker* checker, std::string name,
         bool has_session);

  // Called before each act. False: it cannot send commands now.
  virtual bool Prepare() = 0;
  // Followed by one OnReply, unless it is cancelled first.
  virtual void Send(const Request& request) = 0;
  virtual void Cancel(uint64_t request_id) = 0;
  // The end of each loop iteration.
  virtual void AfterEvent() {}
  // `hold` is new, or was granted again.
  virtual void OnValidity(Hold& /*hold*/, const client::GrantTimes& /*times*/) {}

  void OnReply(uint64_t request_id, const v1::SessionReply& reply);
  void OnLost(const std::string& hold_id, const client::Loss& loss);
  void GiveUp(uint64_t request_id);
  void FeedAll();
  // Forgets all holds and requests.
  void Reset();
  Hold* Find(const std::string& hold_id);
  Process& process() { return *process_; }
  const std::vector<Request>& requests() const { return requests_; }
  const std::vector<Hold>& unacknowledged() const { return unacknowledged_; }
  bool settling() const { return settling_; }
  template <typename... Args>
  void Fail(const Args&... what) {
    checker_.Fail(name_, ": ", what...);
  }

  World& world_;
  const Workload& workload_;
  Fleet& fleet_;
  Checker& checker_;

 private:
  void ActLater();
  void Act();
  void ActSteadily(const KeyName& key);
  void ActErratically();
  template <typename Terms>
  void DrawTerms(Terms& acquire);
  template <typename Target>
  void DrawMode(Target& target);
  void Acquire(const KeyName& key, const Hold* reentered);
  void AcquireAll();
  void Release(Hold& hold);
  void Renew(const Hold& hold);
  void AcknowledgeLosses();
  void Begin(v1::SessionCommand command);

  template <typename Terms, typename Key>
  void OnGrant(const Request& request, const Terms& acquire, const Key& key,
               const v1::Grant& grant);
  void OnError(const Request& request, const v1::Error& error);

  const std::string name_;
  const bool has_session_;
  std::vector<std::string> owners_;  // of an erratic client; the empty one leaves it to the daemon
  std::deque<ClientLink> links_;     // by address
  std::deque<Process> processes_;
  Process* process_ = nullptr;
  bool settling_ = false;
  uint64_t last_id_ = 0;
  std::vector<Hold> holds_;
  std::vector<Hold> unacknowledged_;  // lost
  std::map<std::string, bool> lost_;  // by hold id: whether a daemon has reported it
  std::vector<Request> requests_;
};

}  // namespace holdfast::sim
