// SPDX-License-Identifier: Apache-2.0
//
// The rules of "Choosing a daemon" in docs/internals/library-contract.md, against scripted daemons.
#include "client/lib/session_machine.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/lib/convert.h"
#include "src/base/features.h"
#include "src/base/status.h"

namespace holdfast::client {
namespace {

using absl::Milliseconds;
using absl::Seconds;

struct FakeDaemon {
  bool listens = true;
  bool silent = false;  // its streams deliver nothing, and those that begin now never do
  bool has_store = true;
  bool is_old = false;
  absl::Duration store_time = Milliseconds(1);
  int probes = 0;
  int resumes = 0;
  int releases = 0;  // that reached the store
};

class ChoiceOfDaemon : public ::testing::Test {
 protected:
  static constexpr absl::Duration kLease = Seconds(30);
  static constexpr absl::Duration kTtl = Seconds(10);

  // Opens the session at the first daemon.
  void Open(size_t daemons, SessionMachine::Options options = {}) {
    daemons_.assign(daemons, {});
    streams_.clear();
    agenda_.clear();
    options.command_id_prefix = "c-";
    options.away_timeout = Seconds(5);
    machine_ = std::make_unique<SessionMachine>(std::move(options), [] { return 0.999; });
    Connect(kFirstStream, 0);
    Pass(Milliseconds(10));
  }
  void OpenAndHold(size_t daemons, SessionMachine::Options options = {}) {
    Open(daemons, std::move(options));
    const auto& pending = machine_->Submit(AcquireCommand(), now_);
    Pass(Milliseconds(10));
    ASSERT_TRUE(machine_->TakeReply(pending).has_acquire());
    Pass(Seconds(2));
  }
  static v1::SessionCommand AcquireCommand() {
    v1::SessionCommand command;
    command.mutable_acquire()->set_key("k");
    return command;
  }

  void Pass(absl::Duration time) {
    const BootTime end = now_ + time;
    for (;;) {
      for (StreamEffect& effect : machine_->TakeEffects(now_)) CarryOut(effect);
      const BootTime event = agenda_.empty() ? BootTime::Infinite() : agenda_.begin()->first;
      const BootTime next = std::min(event, machine_->next_tick());
      now_ = std::max(now_, std::min(next, end));
      if (next > end) return;
      next == event ? agenda_.extract(agenda_.begin()).mapped()() : machine_->Tick(now_);
    }
  }
  bool IsHeld() { return machine_->holds().IsHeld("h", now_); }
  size_t current_daemon() { return streams_.at(machine_->stream()).daemon; }
  void SetStore(size_t daemon, bool up) {
    daemons_[daemon].has_store = up;
    if (current_daemon() != daemon) return;
    SendHealth(machine_->stream(), up ? v1::HEALTH_STATUS_SERVING : v1::HEALTH_STATUS_IMPAIRED);
  }
  void Break() {
    streams_.at(machine_->stream()).dead = true;
    machine_->OnStreamEnd(machine_->stream(), absl::UnavailableError("reset"), now_);
  }
  void FallSilent(size_t daemon) {
    daemons_[daemon].silent = true;
    for (auto& [id, stream] : streams_) stream.dead |= stream.daemon == daemon;
  }

  std::unique_ptr<SessionMachine> machine_;
  std::vector<FakeDaemon> daemons_;
  BootTime now_ = BootTime() + Seconds(1000);
  absl::Duration link_delay_ = Milliseconds(1);

 private:
  struct Stream {
    size_t daemon = 0;
    bool dead = false;
  };

  void After(StreamId stream, absl::Duration delay, std::function<void()> action) {
    agenda_.emplace(now_ + delay, [this, stream, action = std::move(action)] {
      if (!streams_.at(stream).dead) action();
    });
  }
  void Send(StreamId stream, const v1::SessionEvent& event, absl::Duration delay = {}) {
    After(stream, delay + link_delay_, [this, stream, event] {
      v1::SessionResponse message;
      *message.add_events() = event;
      machine_->OnMessage(stream, message, now_);
    });
  }
  void End(StreamId stream, const absl::Status& status) {
    After(stream, link_delay_, [=, this] { machine_->OnStreamEnd(stream, status, now_); });
  }
  void SendHealth(StreamId stream, v1::HealthStatus status, absl::Duration delay = {}) {
    v1::SessionEvent event;
    event.mutable_health()->set_status(status);
    event.mutable_health()->set_daemon_id(absl::StrCat(streams_.at(stream).daemon));
    Send(stream, event, delay);
  }

  void Connect(StreamId stream, size_t turn) {
    const size_t daemon = turn % daemons_.size();
    streams_[stream] = {daemon, daemons_[daemon].silent};
    machine_->OnConnected(stream, std::nullopt, now_);
    if (!daemons_[daemon].listens) End(stream, absl::UnavailableError("refused"));
  }
  void CarryOut(const StreamEffect& effect) {
    if (const auto* connect = std::get_if<ConnectStream>(&effect)) {
      agenda_.emplace(now_, [this, to = *connect] { Connect(to.stream, to.attempt.turn); });
      streams_[connect->stream];
    } else if (const auto* send = std::get_if<SendMessage>(&effect)) {
      After(send->stream, 2 * link_delay_,
            [this, sent = *send] { Serve(sent.stream, sent.message); });
    } else {
      streams_.at(std::get<DropStream>(effect).stream).dead = true;
    }
  }

  void Serve(StreamId stream, const v1::SessionRequest& message) {
    FakeDaemon& daemon = daemons_[streams_.at(stream).daemon];
    if (message.has_probe()) {
      ++daemon.probes;
      if (!daemon.listens) return;
      if (daemon.is_old) return End(stream, Fail(Reason::kInvalidField, "open", "must be set"));
      if (!daemon.has_store) return SendHealth(stream, v1::HEALTH_STATUS_IMPAIRED);
      SendHealth(stream, v1::HEALTH_STATUS_PENDING);
      return SendHealth(stream, v1::HEALTH_STATUS_SERVING, daemon.store_time);
    }
    absl::Duration delay;
    if (message.has_open()) {
      if (!daemon.listens) return;
      if (message.open().has_resume()) ++daemon.resumes;
      if (!daemon.has_store && streams_.at(stream).daemon != 0) {
        return End(stream, Fail(Reason::kStoreUnreachable, "", "down"));
      }
      if (message.open().has_resume()) delay = 2 * daemon.store_time;
      ServeOpen(stream, message.open(), delay);
      if (!daemon.has_store) SendHealth(stream, v1::HEALTH_STATUS_IMPAIRED, delay);
    }
    for (const v1::SessionCommand& command : message.commands()) {
      Send(stream, ResponseTo(command, daemon), delay);
    }
    if (message.close()) End(stream, absl::OkStatus());
  }
  void ServeOpen(StreamId stream, const v1::SessionOpen& open, absl::Duration delay) {
    const size_t daemon = streams_.at(stream).daemon;
    for (absl::Duration at; at < delay && !daemons_[daemon].is_old; at += kResumeProgressInterval) {
      SendHealth(stream, at < Seconds(1) ? v1::HEALTH_STATUS_PENDING : v1::HEALTH_STATUS_IMPAIRED,
                 at);
    }
    v1::SessionEvent event;
    v1::SessionOpened& opened = *event.mutable_opened();
    opened.set_daemon_id(absl::StrCat(daemon));
    *opened.mutable_features() = open.features();
    *opened.mutable_ttl() = open.ttl();
    *opened.mutable_safety_margin() = ToMessage(Milliseconds(210));
    if (!open.resume().holds().empty()) *opened.add_kept() = TheGrant();
    Send(stream, event, delay);
  }
  static v1::SessionEvent ResponseTo(const v1::SessionCommand& command, FakeDaemon& daemon) {
    v1::SessionEvent event;
    if (command.has_ping()) {
      event.mutable_pong()->set_request_id(command.request_id());
      if (daemon.has_store) *event.mutable_pong()->mutable_valid_for() = ToMessage(kLease);
      return event;
    }
    v1::SessionReply& reply = *event.mutable_reply();
    reply.set_request_id(command.request_id());
    if (!daemon.has_store) {
      reply.mutable_error()->set_code(static_cast<int>(absl::StatusCode::kUnavailable));
      reply.mutable_error()->set_reason(v1::ERROR_REASON_STORE_UNREACHABLE);
    } else if (command.has_acquire()) {
      *reply.mutable_acquire()->mutable_grant() = TheGrant();
    } else if (command.has_release()) {
      ++daemon.releases;
      reply.mutable_release();
    }
    return event;
  }
  static v1::Grant TheGrant() {
    v1::Grant grant;
    grant.set_key("k");
    grant.set_hold_id("h");
    *grant.mutable_lease() = ToMessage(kLease);
    return grant;
  }

  std::map<StreamId, Stream> streams_;
  std::multimap<BootTime, std::function<void()>> agenda_;
};

TEST_F(ChoiceOfDaemon, AHealthyDaemonIsNeverLeftOrProbed) {
  OpenAndHold(2);
  Pass(Seconds(120));
  EXPECT_TRUE(IsHeld());
  EXPECT_EQ(machine_->stream(), kFirstStream);
  EXPECT_EQ(daemons_[0].probes + daemons_[1].probes, 0);
}

TEST_F(ChoiceOfDaemon, ADaemonWithoutItsStoreIsLeftForOneThatHasIt) {
  OpenAndHold(4);
  SetStore(0, false);
  SetStore(1, false);
  FallSilent(2);
  Pass(Seconds(3));
  EXPECT_EQ(current_daemon(), 3);
  EXPECT_EQ(daemons_[1].resumes, 0);
  Pass(Seconds(60));
  EXPECT_TRUE(IsHeld());
}

TEST_F(ChoiceOfDaemon, AClientStaysAndProbesRarelyIfNoDaemonHasAStore) {
  OpenAndHold(2);
  SetStore(0, false);
  SetStore(1, false);
  Pass(Seconds(20));
  EXPECT_EQ(machine_->stream(), kFirstStream);
  EXPECT_TRUE(IsHeld());
  EXPECT_LE(daemons_[0].probes + daemons_[1].probes, 15);
}

TEST_F(ChoiceOfDaemon, AnOldDaemonIsTriedOnceInAnOutage) {
  for (const bool has_store : {true, false}) {
    OpenAndHold(2);
    daemons_[1] = {.has_store = has_store, .is_old = true};
    SetStore(0, false);
    Pass(Seconds(15));
    EXPECT_EQ(current_daemon(), has_store ? 1 : 0);
    EXPECT_EQ(daemons_[1].resumes, 1);
  }
}

TEST_F(ChoiceOfDaemon, ADaemonThatRegainsItsStoreAtOnceKeepsItsClients) {
  OpenAndHold(2);
  SetStore(0, false);
  Pass(Milliseconds(900));
  SetStore(0, true);
  Pass(Seconds(10));
  EXPECT_EQ(machine_->stream(), kFirstStream);
}

TEST_F(ChoiceOfDaemon, AClientDoesNotMoveToAStoreThatIsTooSlowForAResume) {
  OpenAndHold(2);
  daemons_[1].store_time = Seconds(4);
  SetStore(0, false);
  Pass(Seconds(20));
  EXPECT_EQ(machine_->stream(), kFirstStream);
}

TEST_F(ChoiceOfDaemon, AStreamThatGotAGoawayStaysUntilASuccessorIsReady) {
  OpenAndHold(1);
  daemons_[0].listens = false;
  machine_->OnGoaway(kFirstStream, now_);
  Pass(Seconds(60));
  EXPECT_EQ(machine_->stream(), kFirstStream);
  daemons_[0].listens = true;
  Pass(Seconds(6));
  EXPECT_NE(machine_->stream(), kFirstStream);
  EXPECT_TRUE(IsHeld());
}

TEST_F(ChoiceOfDaemon, AnIdleSessionLetsItsProxyExit) {
  Open(1);
  machine_->OnGoaway(kFirstStream, now_);
  Pass(Milliseconds(1));
  EXPECT_TRUE(machine_->over());
}

TEST_F(ChoiceOfDaemon, SixSecondsOfSilenceLoseNothingWheneverTheyBegin) {
  for (const bool is_old : {false, true}) {
    for (absl::Duration phase; phase < kTtl / 3; phase += Milliseconds(37)) {
      OpenAndHold(1);
      daemons_[0].is_old = is_old;
      Pass(phase);
      FallSilent(0);
      Pass(Seconds(6));
      daemons_[0].silent = false;
      Pass(Seconds(10));
      ASSERT_TRUE(IsHeld()) << phase << is_old;
    }
  }
}

TEST_F(ChoiceOfDaemon, AWaiterWithoutATtlLeavesASilentDaemon) {
  SessionMachine::Options options;
  options.ttl = absl::ZeroDuration();
  Open(2, options);
  Pass(Seconds(60));
  FallSilent(0);
  const auto& pending = machine_->Submit(AcquireCommand(), now_);
  Pass(Seconds(16));
  EXPECT_EQ(current_daemon(), 1);
  EXPECT_TRUE(pending.reply.has_value());
}

TEST_F(ChoiceOfDaemon, ASlowLinkIsNotLeft) {
  OpenAndHold(2);
  link_delay_ = Seconds(1);
  Pass(Seconds(60));
  EXPECT_EQ(machine_->stream(), kFirstStream);
  EXPECT_TRUE(IsHeld());
}

TEST_F(ChoiceOfDaemon, ADaemonThatWorksOnTheResumeIsWaitedFor) {
  OpenAndHold(3);
  for (FakeDaemon& daemon : daemons_) daemon.store_time = Seconds(3);
  Break();
  Pass(Seconds(30));
  EXPECT_TRUE(IsHeld());
  EXPECT_EQ(daemons_[0].resumes + daemons_[1].resumes + daemons_[2].resumes, 1);
}

TEST_F(ChoiceOfDaemon, AResumeThatWaitsForASilentStoreMovesOn) {
  OpenAndHold(3);
  daemons_[0].listens = false;
  daemons_[1].store_time = Seconds(60);
  Break();
  Pass(Seconds(2));
  EXPECT_EQ(current_daemon(), 2);
  EXPECT_FALSE(machine_->moving());
}

TEST_F(ChoiceOfDaemon, ASlowResumeAtOldDaemonsFinishes) {
  OpenAndHold(2);
  for (FakeDaemon& daemon : daemons_) daemon = {.is_old = true, .store_time = Seconds(2)};
  Break();
  Pass(Seconds(30));
  EXPECT_TRUE(IsHeld());
}

TEST_F(ChoiceOfDaemon, AReleaseThatMissedTheStoreIsRepeatedAtTheNextDaemon) {
  OpenAndHold(2);
  SetStore(0, false);
  machine_->PostRelease("h", /*undo=*/false, nullptr, now_);
  Pass(Milliseconds(10));
  machine_->Close(now_);
  Pass(Seconds(2));
  EXPECT_EQ(daemons_[1].releases, 1);
  EXPECT_TRUE(machine_->over());
}

TEST_F(ChoiceOfDaemon, AReleaseIsLeftToADaemonThatHasRegainedItsStore) {
  OpenAndHold(1);
  SetStore(0, false);
  machine_->PostRelease("h", /*undo=*/false, nullptr, now_);
  Pass(Seconds(5));
  EXPECT_EQ(machine_->holds().KnownCount(now_), 1);
  SetStore(0, true);
  Pass(Seconds(5));
  EXPECT_EQ(machine_->holds().KnownCount(now_), 0);
}

TEST_F(ChoiceOfDaemon, AReleaseIsRetriedForAsLongAsTheLockWouldBeValid) {
  for (const bool returns : {true, false}) {
    OpenAndHold(1);
    daemons_[0].listens = false;
    Break();
    machine_->PostRelease("h", /*undo=*/false, nullptr, now_);
    Pass(Seconds(6));
    ASSERT_GT(machine_->holds().ReleasePendingUntil("h"), now_);
    daemons_[0].listens = returns;
    Pass(Seconds(2));
    EXPECT_EQ(machine_->over(), !returns);
    EXPECT_EQ(daemons_[0].releases, returns ? 1 : 0);
  }
}

TEST_F(ChoiceOfDaemon, ASessionThatCannotMoveKeepsItsHoldsAndRefusesNewAcquires) {
  SessionMachine::Options options;
  options.release_on_disconnect = true;
  OpenAndHold(2, options);
  SetStore(0, false);
  Pass(Seconds(3));
  EXPECT_EQ(machine_->stream(), kFirstStream);
  EXPECT_TRUE(IsHeld());
  EXPECT_EQ(ReasonOf(machine_->Admit(AcquireCommand(), now_)), Reason::kDraining);
  machine_->PostRelease("h", /*undo=*/false, nullptr, now_);
  Pass(Seconds(3));
  EXPECT_EQ(daemons_[1].releases, 1);

  Open(2, options);
  SetStore(0, false);
  Pass(Seconds(3));
  EXPECT_EQ(current_daemon(), 1);
}

}  // namespace
}  // namespace holdfast::client
