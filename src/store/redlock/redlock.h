// SPDX-License-Identifier: Apache-2.0
//
// The store itself (redlock_store.h says what it promises): asks all servers, and answers when a
// quorum has.
//
// Requests of one key are begun in their order, and none while an acquire of that key is not
// decided, which may take a second round. A server carries out what it is asked in the order in
// which it is asked, so what is undone or agreed on there comes after what it is about, also where
// the answer is late.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/store/alarm.h"
#include "src/store/redlock/member.h"
#include "src/store/redlock/mending.h"
#include "src/store/redlock/redlock_store.h"
#include "src/store/redlock/votes.h"

namespace holdfast::redlock {

class Redlock final : public Store, private Member::Owner {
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
  std::string Describe() const override;
  void Stop() override;

 private:
  // A request that all were asked. It is kept until the last of them has answered.
  struct Question {
    StoreRequest request;
    Votes votes;
    bool decided = false;
    bool done = false;  // by a quorum, so that the others are to do it, too
    std::optional<uint32_t> left = std::nullopt;  // of a hold, after a release
  };
  enum class Part { kOpen, kAsked, kAgrees, kOut };
  struct Attempt {
    uint64_t request = 0;  // whose answer is due
    AcquireOp op;
    Votes votes;
    bool granted = false;  // by a quorum,
    Agreement agreement;   // which is to agree on that:
    std::vector<Part> parts;
    bool decided = false;
    bool won = false;
    size_t unanswered = 0;  // questions of either round
  };
  struct ToMend {
    BootTime at;
    HoldRef hold;
    size_t source;
    std::vector<size_t> lacking;
  };
  // What waits behind an acquire of the same key.
  struct Lane {
    bool acquires = true;
    std::deque<StoreRequest> waiting;
  };

  // Requests going out (redlock_requests.cc).
  void Begin(StoreRequest request);
  void Carry(StoreRequest request);
  void Proceed();  // with what waited
  void AskAll(StoreRequest request);
  void AskOne(StoreRequest request);  // a listing
  void Count(uint64_t id);
  void Answered(uint64_t id, size_t member, Result result);
  void Decided(Question& question, Result result);
  // The rest of them is to do as the quorum did.
  void FollowUp(const Question& question, const Votes::Vote& late);
  void CorrectCount(const HoldRef& hold, size_t member, uint32_t count);
  void Mend(const Question& question);

  // Acquires (redlock_acquires.cc).
  void BeginAttempt(uint64_t request, AcquireOp op);
  void OnVote(uint64_t id, size_t member, Result result);
  void Consider(uint64_t id);
  // Of one that a quorum has granted.
  void JudgeVote(Attempt& attempt, const Votes::Vote& vote);
  // Has the server keep what a quorum is to agree on.
  void AskToAgree(uint64_t id, Attempt& attempt, size_t member);
  // Somebody else may have the key there for a moment.
  void MendSoon(const Attempt& attempt, size_t lacking);
  void OnAgreed(uint64_t id, size_t member, const Result& result);
  void SettleIfAgreed(Attempt& attempt);
  void Win(Attempt& attempt);
  void Lose(Attempt& attempt);
  void End(Attempt& attempt, Result result);
  void ForgetIfOver(uint64_t id);

  // How the servers are (redlock.cc).
  void OnMemberEvent(size_t member, StoreEvent event) override;
  void MindHealth(const std::string& detail);
  void MindGrace();
  void FailAll();
  void OnAlarm();
  void SetAlarm();
  void WaitForRest(uint64_t id, const Votes& votes);

  // Wake-ups and news (redlock_watch.cc).
  void Subscribe(const KeyName& name);
  void OnWake(size_t member, StoreEvent event);
  void NoteBlockers(const KeyName& name, const Votes& votes);
  void Watch(StoreRequest request);
  void Unwatch();
  void WatchElsewhere();
  void MindAudience();
  bool is_heard() const { return audience_ || !watches_.empty(); }
  void TellGranted(const Attempt& attempt, const Granted& granted);

  void Answer(uint64_t id, Result result);
  void Emit(StoreEvent event);
  std::string NewOp();
  absl::Duration Pause() const;  // before another try
  bool AnyUnsent() const;

  const RedlockOptions options_;
  const Clock& clock_;
  std::vector<std::unique_ptr<Member>> members_;
  Mending mending_;
  std::unique_ptr<Alarm> alarm_;
  StoreListener* listener_ = nullptr;

  bool started_ = false;  // it was up once
  bool up_ = false;
  std::string why_down_;
  BootTime grace_until_;                     // the beginning of time: a quorum grants
  std::optional<std::string> grace_detail_;  // that may have changed
  const std::string life_;
  uint64_t next_id_ = 1;
  std::vector<StoreRequest> queue_;
  absl::flat_hash_map<uint64_t, std::unique_ptr<Question>> questions_;
  absl::flat_hash_map<uint64_t, std::unique_ptr<Attempt>> attempts_;
  absl::flat_hash_map<KeyName, Lane> lanes_;
  std::vector<KeyName> decided_lanes_;
  // Until when the rest is waited for, of those of which a quorum has answered.
  std::deque<std::pair<BootTime, uint64_t>> patience_;
  std::deque<ToMend> to_mend_;

  // Subscribed keys, and whose releases matter: who refused the last attempt.
  absl::flat_hash_map<KeyName, std::vector<bool>> subscribed_;
  std::vector<WatchOp> watches_;
  size_t watched_member_ = 0;
  bool audience_ = false;
};

}  // namespace holdfast::redlock
