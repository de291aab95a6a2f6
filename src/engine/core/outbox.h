// SPDX-License-Identifier: Apache-2.0
//
// Collects the engine's output: events for clients and requests to the store. It remembers the
// purpose of each request, so that engine.cc can route the store's response to the part that asked.
#pragma once

#include <memory>
#include <optional>
#include <utility>
#include <variant>

#include "absl/types/span.h"
#include "src/base/large_map.h"
#include "src/base/store_types.h"
#include "src/engine/api/commands.h"
#include "src/engine/core/agenda.h"
#include "src/engine/support/callers.h"
#include "src/engine/support/environment.h"
#include "src/engine/support/id_map.h"

namespace holdfast::engine {

struct Hold;
struct Key;
struct Tenant;

// ---- The purposes of requests other than a KeyRequest (records/key_request.h)

struct ForSubscription {
  LocalId key = 0;
};
// Reads a key's holders for the deadlock detector.
struct ForHolders {
  LocalId key = 0;
};
// Carries out a client's Renew.
struct ForClientRenewal {
  LocalId hold = 0;  // 0: a sessionless lock
  Callers callers;
  SharedText log_key;
  bool reclaims = false;     // the request writes back a hold that the store has lost
  HoldRef sessionless = {};  // if `hold` is 0
};
// Removes the extension that a renewal gave to a lost hold. Then the callers get the loss.
struct ForLeaseRollback {
  Callers callers;
  LossReason loss = LossReason::kLeaseExpired;
};
// Checks that a hold which a resume names is still in the store.
struct ForResume {
  uint64_t check = 0;  // identifies the resume's check of this hold
};
// Takes over a hold that a resume names, and that this daemon has no record of.
struct ForTakeOver {
  uint64_t check = 0;
};
// Reads the note and age of a hold that was taken over.
struct ForDetails {
  LocalId hold = 0;
};
// Checks whether this daemon still served a hold that it has lost.
struct ForLossProof {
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
  std::shared_ptr<const WatchOp> range = nullptr;  // set for the first page
};
struct ForForce {
  ReplyTo to;
  KeyName name;
  bool immediate = false;
  SharedText principal = {};
};
// Checks that the store responds, for a client that looks for a healthy daemon.
struct ForHealthProbe {
  uint64_t channel = 0;
  bool from_other_store = false;
};
// Checks that the store still responds, before the close of a session is confirmed.
struct ForClose {
  uint64_t channel = 0;
};
struct ForWatch {
  uint64_t channel = 0;
};
// Checks whether a sessionless lock is still held.
struct ForSessionless {
  HoldRef hold;
};
// Checks whether a lock that counts against a quota is still held.
struct ForQuotaCheck {
  const Tenant* tenant = nullptr;
  HoldRef hold;
};

struct InFlight {
  std::variant<ForSubscription, ForHolders, ForClientRenewal, ForLeaseRollback, ForResume,
               ForTakeOver, ForDetails, ForLossProof, ForInspect, ForList, ForForce, ForHealthProbe,
               ForClose, ForWatch, ForSessionless, ForQuotaCheck>
      purpose;
  BootTime sent;
};

// The automatic renewals (holding/watchdog.h) are by far the most frequent requests, and a hold has
// one at a time. So their purpose is encoded in the request's id, and needs no table.
struct ForRenewal {
  LocalId hold = 0;
  uint16_t number = 0;  // Renewal::number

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

// Sets the terms of a request that may create a hold, and the release delay of its key. `op.hold`
// must be set.
inline void FillTerms(const HoldTerms& terms, const EngineOptions& options, AcquireOp& op) {
  op.terms() = terms;
  op.own_limit = options.per_request_limits && terms.limit > 0;
  op.release_delay = options.ReleaseDelayOf(op.hold.name);
}

class Outbox {
 public:
  Outbox(const Environment* env, Agenda* agenda) : env_(*env), agenda_(*agenda) {}

  // ---- To clients

  template <typename Body>
  void Send(uint64_t channel, Body&& body) {
    Event& event = out_.events.emplace_back();
    event.channel = channel;
    event.body = std::forward<Body>(body);
  }
  // `response` is a Response or one of its alternatives.
  template <typename Kind>
  void Reply(ReplyTo to, Kind&& response) {
    NewReply(to).result = std::forward<Kind>(response);
  }
  // The caller must fill it in before anything else is sent.
  engine::Reply& NewReply(ReplyTo to);
  template <typename Kind>
  void ReplyAll(absl::Span<const Caller> callers, const Kind& response) {
    for (const Caller& caller : callers) Reply(caller.to, response);
  }
  // Responds to an acquire that fails before it is queued, and counts it.
  void RefuseAcquire(const SharedText& ns, ReplyTo to, const absl::Status& why);
  // Records that a grant of the hold is being sent on this channel, in Hold::notified_channel and
  // Hold::client_count.
  static void NoteNotified(Hold& hold, uint64_t channel);
  // Adds a retry to the callers of a command in progress. False: there are too many, and the retry
  // was refused.
  bool Join(Callers* callers, const Caller& caller);

  // ---- To the store

  // Returns the id of the request.
  template <typename Op>
  uint64_t Request(Op&& op, decltype(InFlight::purpose) purpose) {
    StoreRequest& request = NewRequest();
    request.op = std::forward<Op>(op);
    in_flight_.try_emplace(request.id, InFlight{std::move(purpose), env_.now});
    return request.id;
  }
  template <typename Op>
  void Request(Op&& op, ForRenewal renewal) {
    out_.requests.push_back({renewal.request(), std::forward<Op>(op)});
  }
  // For a KeyRequest, which keeps the key's record alive until the response. The caller must fill
  // it in before anything else is requested.
  StoreRequest& NewKeyRequest(Key& key);
  // For a request that has no response.
  void Post(decltype(StoreRequest::op) op);

  // Whether another KeyRequest may be sent. A store can limit how many are in flight, which is
  // called its window.
  bool HasRoomInWindow() const {
    return env_.store_window == 0 || key_requests_.size() < env_.store_window ||
           env_.store_partly_stalled || has_stall_backlog_;
  }
  // Whether any request is in flight, other than the watchdog's renewals.
  bool awaits_store() const { return key_requests_.size() + in_flight_.size() > 0; }
  // The request must be a ForClientRenewal in flight.
  Callers* CallersOfRenewal(uint64_t request);

  // ---- From the store. A second response to one request finds nothing.

  // Null unless the request was a KeyRequest.
  Key* TakeKeyRequest(uint64_t request);
  std::optional<InFlight> TakeInFlight(uint64_t request);

  // Moves the output since the last call into `out`, and reuses the memory that `out` had.
  void TakeOutput(Output* out);

 private:
  StoreRequest& NewRequest();

  const Environment& env_;
  Agenda& agenda_;
  Output out_;
  IdMap<Key*> key_requests_;
  // Requests from a partial stall may still fill the window. It stays lifted until they have
  // drained, or they would hold up the other keys again.
  bool has_stall_backlog_ = false;
  LargeMap<uint64_t, InFlight> in_flight_;
  uint64_t last_request_ = 0;
};

}  // namespace holdfast::engine
