// SPDX-License-Identifier: Apache-2.0
//
// POST /v1/hold: a session with one lock, whose stream is the response.
//
// The session has the "resume" feature and TTL 0, so the engine applies its rule for dropped
// streams. This class pings in the client's place, and writes each pong as a line.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "server/front/direct_stream.h"
#include "server/http/call.h"
#include "server/http/handle.h"

namespace holdfast::server {

class HoldCall;

// The granted holds by owner. An owner has several if its request was retried.
using HoldsByOwner = std::multimap<std::string, std::shared_ptr<HoldCall>>;

// The settings of a hold's session.
engine::OpenSession HoldSession(const engine::CommandHead& head, const ResumeSecret& secret,
                                engine::ClientPtr client);

class HoldCall final : public HttpCall {
 public:
  // `process` is null unless the connection is direct.
  HoldCall(const HttpCaller& caller, HoldsByOwner* holds, engine::Acquire acquire,
           std::shared_ptr<const LocalProcess> process);

  void Start(engine::ClientPtr client);
  // Ends the streams of a released lock, and releases the holds of its request's other attempts.
  static void OnReleased(HoldsByOwner& holds, const HoldName& released);

 private:
  void OnEvent(const engine::Event& event) override;
  void OnError(const absl::Status& error) override;
  void OnGone() override;
  void OnGrant(const engine::Grant& grant);
  void OnPong(const engine::Pong& pong);
  void SchedulePing();
  void Ping();
  void EndWith(const std::string& line);
  void EndSession();
  std::shared_ptr<HoldCall> self() {
    return std::static_pointer_cast<HoldCall>(shared_from_this());
  }

  HoldsByOwner& holds_;
  engine::Acquire acquire_;
  const LockHandle::Session session_;
  const std::shared_ptr<DirectStream> direct_;  // null: not a direct connection
  bool acquiring_ = false;                      // the engine owes a reply to `acquire_`
  std::optional<engine::Grant> grant_;          // set once the client may have it
  std::optional<HoldsByOwner::iterator> entry_;
  BootTime pinged_;
};

}  // namespace holdfast::server
