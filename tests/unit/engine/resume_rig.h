// SPDX-License-Identifier: Apache-2.0
//
// Fixtures for a resumable session.
#pragma once

#include "src/base/epoch.h"
#include "tests/unit/engine/engine_rig.h"

namespace holdfast::engine {

inline constexpr char kSession[] = "a-session-of-the-tests";
inline constexpr absl::Duration kGrace = absl::Seconds(20);

inline KnownHold As(const Grant& grant) {
  return {{.mode = grant.mode}, grant.name, grant.owner, grant.hold_id};
}

class Resume : public ::testing::Test {
 protected:
  void Open(uint64_t channel, uint64_t epoch) {
    OpenSession open;
    open.reconnect_grace = kGrace;
    open.session_id = kSession;
    open.epoch = epoch;
    rig_.OpenAs(channel, std::move(open));
  }
  SessionOpened TakeUp(uint64_t channel, uint64_t earlier, std::vector<KnownHold> known,
                       bool sends_again = true) {
    OpenSession open;
    open.reconnect_grace = kGrace;
    open.session_id = kSession;
    open.epoch = OfferedEpoch(earlier, static_cast<uint32_t>(channel));
    open.resume = true;
    open.earlier_epoch = earlier;
    open.known = std::move(known);
    rig_.OpenAs(channel, std::move(open));
    if (sends_again) rig_.Do(Resumed{channel});
    return rig_.Find<SessionOpened>(channel).value_or(SessionOpened());
  }
  void Break(uint64_t channel) { rig_.Do(ChannelClosed{channel, StreamEnd::kByClient}); }

  EngineRig rig_;
};

// The store knows holds of an earlier life of the daemon, or of another one.
class ResumeElsewhere : public Resume {
 protected:
  // As another daemon does.
  Granted TakeElsewhere(const std::string& key, uint64_t epoch, const std::string& op_id = "x") {
    AcquireOp op;
    op.hold = HoldRef{{"default", key}, kAlice, "hold-of-" + key, kSession, epoch};
    op.lease = absl::Seconds(30);
    op.op_id = op_id;
    const StoreReply reply = rig_.table().Apply(StoreRequest{1, op}, rig_.now());
    return std::get<Granted>(reply.result);
  }
  static KnownHold Known(const std::string& key) {
    return {{}, {"default", key}, kAlice, "hold-of-" + key};
  }
  bool ReleasesElsewhere(const std::string& key, uint64_t epoch) {
    ReleaseOp op;
    op.hold = HoldRef{{"default", key}, kAlice, "hold-of-" + key, kSession, epoch};
    op.kind = ReleaseKind::kAll;
    const StoreReply reply = rig_.table().Apply(StoreRequest{1, op}, rig_.now());
    return std::holds_alternative<Released>(reply.result);
  }
};

}  // namespace holdfast::engine
