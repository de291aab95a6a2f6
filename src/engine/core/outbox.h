// SPDX-License-Identifier: Apache-2.0
//
// What leaves the engine: events for clients, requests to the store, and for each of those what it
// is for, so that its answer finds the part that asked.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "absl/types/span.h"
#include "src/base/large_map.h"
#include "src/base/store_types.h"
#include "src/engine/api/commands.h"
#include "src/engine/api/output.h"
#include "src/engine/core/agenda.h"
#include "src/engine/support/callers.h"
#include "src/engine/support/id_map.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

struct Hold;
struct Key;
struct Tenant;

// What a request to the store is for, unless it is a step of a key.
struct ForSubscription {
  LocalId key = 0;
};
struct ForHolders {
  LocalId key = 0;
};
struct ForRenewalByHand {
  LocalId hold = 0;  // 0: a bare lease
  Callers callers;
  SharedText log_key;
  bool reclaims = false;
  HoldRef sessionless = {};  // if `hold` is 0
};
struct ForCut {  // of what a renewal had won for a lost hold; then the callers are told of the loss
  Callers callers;
  LossReason loss = LossReason::kLeaseExpired;
};
struct ForResume {  // whether a hold is still there
  uint64_t question = 0;
};
struct ForTakeOver {  // of a hold that a resumed session brings
  uint64_t question = 0;
};
struct ForDetails {  // the note and age of a hold that a resume brought
  LocalId hold = 0;
};
struct ForLossProof {  // whether this daemon still serves a hold that it has lost
  SharedText hold_id;
};
struct ForInspect {
  ReplyTo to;
  bool history = false;
  bool token_only = false;
};
struct ForList {
  ReplyTo to;
  SharedText principal;
  std::shared_ptr<const WatchOp> range = nullptr;  // of the first page
};
struct ForForce {
  ReplyTo to;
  KeyName name;
  bool immediate = false;
  SharedText principal = {};
};
struct ForProbe {
  uint64_t channel = 0;
  bool from_other_store = false;
};
struct ForClose {  // whether the store still responds
  uint64_t channel = 0;
};
struct ForWatch {
  uint64_t channel = 0;
};

struct ForSessionless {  // whether the lock is still held
  HoldRef hold;
};

struct ForQuotaCheck {  // the same, of a lock that counts against a quota
  const Tenant* tenant = nullptr;
  HoldRef hold;
};

struct InFlight {
  std::variant<ForSubscription, ForHolders, ForRenewalByHand, ForCut, ForResume, ForTakeOver,
               ForDetails, ForLossProof, ForInspect, ForList, ForForce, ForProbe, ForClose,
               ForWatch, ForSessionless, ForQuotaCheck>
      purpose;
  BootTime sent;
};

// The watchdog's renewals are by far the most, and a hold has one at a time. So what such a request
// is for stands in its id and in the hold's record.
struct ForRenewal {
  LocalId hold = 0;
  uint16_t number = 0;  // of Renewal

  static std::optional<ForRenewal> Of(uint64_t request) {
    if ((request & kMark) == 0) return std::nullopt;
    return ForRenewal{request & kHolds, static_cast<uint16_t>((request & ~kMark) >> kHoldBits)};
  }
  uint64_t request() const { return kMark | uint64_t{number} << kHoldBits | hold; }

 private:
  static constexpr int kHoldBits = 44;
  static constexpr uint64_t kHolds = (uint64_t{1} << kHoldBits) - 1;
  static constexpr uint64_t kMark = uint64_t{1} << 62;
};

// Asks whether the store has the hold, and changes no count or lease: Granted or HoldGone.
AcquireOp ReadHoldOp(HoldRef hold);

class Outbox {
 public:
  Outbox(const Turn* turn, Agenda* agenda) : turn_(*turn), agenda_(*agenda) {}

  template <typename Body>
  void Send(uint64_t channel, Body&& body) {
    Event& event = out_.events.emplace_back();
    event.channel = channel;
    event.body = std::forward<Body>(body);
  }
  // With an Answer, or one of its kinds.
  template <typename Kind>
  void Reply(ReplyTo to, Kind&& answer) {
    NewReply(to).result = std::forward<Kind>(answer);
  }
  // To be filled in before anything else is sent.
  engine::Reply& NewReply(ReplyTo to);
  template <typename Kind>
  void ReplyAll(absl::Span<const Caller> callers, const Kind& answer) {
    for (const Caller& caller : callers) Reply(caller.to, answer);
  }
  // Answers and counts an acquire that fails before it is queued.
  void RefuseAcquire(const SharedText& ns, ReplyTo to, const absl::Status& why);
  // The hold's client knows of it, by this channel.
  void NoteTold(const Hold& hold, uint64_t channel);
  // Another copy of a command that is under way is told with the first; false: it is refused.
  bool Join(Callers* callers, const Caller& caller);

  // The id of the request.
  template <typename Op>
  uint64_t Ask(Op&& op, decltype(InFlight::purpose) purpose) {
    StoreRequest& request = NewRequest();
    request.op = std::forward<Op>(op);
    in_flight_.try_emplace(request.id, InFlight{std::move(purpose), turn_.now});
    return request.id;
  }
  template <typename Op>
  void Ask(Op&& op, ForRenewal renewal) {
    out_.requests.push_back({renewal.request(), std::forward<Op>(op)});
  }
  // A step of the key, which is not forgotten before the answer. To be filled in before anything
  // else is asked.
  StoreRequest& AskForStep(const Key& key);
  // Of what has no answer.
  void Tell(decltype(StoreRequest::op) op);
  // Whose step the answered request was; null: nobody's, or it was answered before.
  const Key* TakeStep(uint64_t request);
  bool HasRoomForStep() const {
    return turn_.store_window == 0 || steps_.size() < turn_.store_window;
  }
  // What it was for else; nothing: it was answered before.
  std::optional<InFlight> TakeInFlight(uint64_t request);
  // Whether any request is unanswered, other than the watchdog's renewals.
  bool awaits_store() const { return steps_.size() + in_flight_.size() > 0; }
  // One that is under way.
  Callers* CallersOfRenewal(uint64_t request);

  // What has come out since the last call, into `out`, whose memory is used again.
  void TakeOutput(Output* out);

 private:
  StoreRequest& NewRequest();

  const Turn& turn_;
  Agenda& agenda_;
  Output out_;
  IdMap<const Key*> steps_;
  LargeMap<uint64_t, InFlight> in_flight_;
  uint64_t last_request_ = 0;
};

}  // namespace holdfast::engine
