// SPDX-License-Identifier: Apache-2.0
//
// A hold: a session with one lock, whose stream is the response.
//
// The session has the "resume" feature and TTL 0, so the engine applies its rule for dropped
// streams. This class pings in the client's place, and reports each pong as a validity.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "holdfast/v1/lock.pb.h"
#include "server/front/caller_info.h"
#include "server/front/direct_stream.h"
#include "server/front/engine_call.h"
#include "server/hold/handle.h"
#include "server/hold/responders.h"

namespace holdfast::server {

class HoldCall;

// The granted holds of one loop, by owner. An owner has several if its request was retried.
using HoldsByOwner = std::multimap<std::string, std::shared_ptr<HoldCall>>;

// The settings of a hold's session.
engine::OpenSession HoldSession(const engine::CommandHead& head, const ResumeSecret& secret,
                                engine::ClientPtr client);

class HoldCall final : public EngineCall {
 public:
  // Sends every response, also that to an invalid request, through `responder`.
  static void Start(const Caller& caller, HoldsByOwner* holds, const v1::HoldRequest& request,
                    const Connection& connection, const HeaderLookup& headers,
                    std::shared_ptr<HoldResponder> responder);
  // Ends the streams of a released lock, and releases the holds of its request's other attempts.
  static void OnReleased(HoldsByOwner& holds, const HoldName& released);

 private:
  // `process` is null unless the connection is direct.
  HoldCall(const Caller& caller, HoldsByOwner* holds, engine::Acquire acquire,
           std::shared_ptr<const LocalProcess> process, std::shared_ptr<HoldResponder> responder);

  void Open(engine::ClientPtr client);
  void OnEvent(const engine::Event& event) override;
  void OnError(const absl::Status& error) override;
  void OnGone();
  void OnGrant(const engine::Grant& grant);
  void OnPong(const engine::Pong& pong);
  void SchedulePing();
  void Ping();
  void EndLost(LossReason reason);
  void EndReleased();
  void EndSession();

  HoldsByOwner& holds_;
  std::shared_ptr<HoldResponder> client_;  // null once it has gone or its response has ended
  engine::Acquire acquire_;
  const LockHandle::Session session_;
  const std::shared_ptr<DirectStream> direct_;  // null: not a direct connection
  bool acquiring_ = false;                      // the engine owes a reply to `acquire_`
  std::optional<engine::Grant> grant_;          // set once the client may have it
  std::optional<HoldsByOwner::iterator> entry_;
  BootTime pinged_;
};

}  // namespace holdfast::server
