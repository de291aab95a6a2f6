// SPDX-License-Identifier: Apache-2.0
#include "server/session/handshake.h"

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "server/process/random_ids.h"
#include "src/base/limits.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

using engine::StreamEnd;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

class HandshakeTest : public ::testing::Test, public HandshakeHost {
 protected:
  static constexpr uint64_t kChannel = 7;
  static constexpr const char* kResumable = R"(features: ["resume", "detach"])";

  IdSource& Ids() override { return ids_; }
  int64_t UnixMillis() const override { return limits::kTokenEpochUnixMillis + 1000; }
  bool HasPolicy() const override { return true; }
  std::string StoreId() const override { return "store"; }
  bool IsSameStore(absl::string_view id) const override { return id == "store"; }
  std::shared_ptr<const engine::DirectPeer> WatchProcess(const v1::ClientProcess&) override {
    return nullptr;
  }
  void DescribeClient(engine::OpenSession& open) override { open.peer = "peer"; }

  void SetUp() override { NewStream(); }
  void NewStream(const char* principal = "ann") {
    handshake_.emplace(&options_, this, StreamCaller{kChannel, 1, principal, principal, ""}, now_);
  }

  Handshake::Effects Receive(const std::string& text) {
    v1::SessionRequest message;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &message));
    return handshake_->OnRequest(handshake_->Decode(message, {}, now_));
  }
  Handshake::Effects SendOpen(const std::string& fields, const std::string& rest = "") {
    return Receive(absl::StrCat("open { protocol: 1 ", fields, " } ", rest));
  }
  template <typename Body>
  Handshake::Effects FromEngine(Body body) {
    event_.body = std::move(body);
    return handshake_->OnEvents({&event_, 1});
  }
  Handshake::Effects EngineOpens() { return FromEngine(engine::SessionOpened{"id", {}, {}}); }
  void OpenNewStream(const std::string& fields) {
    NewStream();
    SendOpen(fields);
    EngineOpens();
  }

  std::string ResumeFields(const std::string& rest = "") const {
    return absl::StrCat(kResumable, " resume { session_id: '", secret_.SessionId(),
                        "' resume_secret: '", absl::CEscape(secret_.Encode()), "' ", rest, " }");
  }
  static const engine::OpenSession& OpenOf(const Handshake::Effects& effects) {
    return std::get<engine::OpenSession>(effects.commands.at(0));
  }
  static std::optional<StreamEnd> EndOf(const Handshake::Effects& effects) {
    if (effects.after.empty()) return std::nullopt;
    return std::get<engine::ChannelClosed>(effects.after.back()).how;
  }
  static std::vector<std::string> RefusedFields(const Handshake::Effects& effects) {
    std::vector<std::string> fields;
    for (const engine::Event& event : effects.events) {
      if (const auto* reply = std::get_if<engine::Reply>(&event.body)) {
        fields.push_back(FieldOf(std::get<absl::Status>(reply->result)));
      }
    }
    return fields;
  }
  absl::Status Status() const { return handshake_->end().value_or(absl::UnknownError("open")); }

  RandomIds ids_;
  HandshakeOptions options_{"daemon", "ns", absl::Hours(1), absl::InfiniteDuration()};
  const ResumeSecret secret_ = NewResumeSecret(ids_, "ann");
  BootTime now_;
  engine::Event event_;
  std::optional<Handshake> handshake_;
};

TEST_F(HandshakeTest, OpenComesFirstAndOnlyOnce) {
  EXPECT_THAT(Receive("commands { request_id: 1 ping {} }").commands, IsEmpty());
  EXPECT_EQ(FieldOf(Status()), "open");
  OpenNewStream("");
  EXPECT_THAT(SendOpen("").commands, IsEmpty());
  EXPECT_EQ(FieldOf(Status()), "open");
  NewStream();
  EXPECT_THAT(SendOpen("", "close: true").commands, IsEmpty());
  EXPECT_EQ(FieldOf(Status()), "close");
}

TEST_F(HandshakeTest, OneProbeMayPrecedeOpenAndItsCommandsAreIgnored) {
  const Handshake::Effects probing =
      Receive("probe { key: 'k' store_id: 'other' } commands { ping {} }");
  ASSERT_EQ(probing.commands.size(), 1);
  EXPECT_EQ(std::get<engine::Probe>(probing.commands[0]).name, (KeyName{"ns", "k"}));
  EXPECT_TRUE(std::get<engine::Probe>(probing.commands[0]).from_other_store);
  EXPECT_THAT(probing.events, IsEmpty());
  EXPECT_TRUE(OpenOf(SendOpen("features: 'health'")).reports_health);
  for (const char* next : {"probe {}", "commands { request_id: 1 ping {} }"}) {
    NewStream();
    Receive("probe {}");
    EXPECT_THAT(Receive(next).commands, IsEmpty());
    EXPECT_EQ(ReasonOf(Status()), Reason::kInvalidField);
  }
}

TEST_F(HandshakeTest, HealthDoesNotWaitForOpened) {
  SendOpen(ResumeFields());
  const Handshake::Effects effects = FromEngine(engine::Health{engine::HealthStatus::kPending});
  ASSERT_EQ(effects.events.size(), 1);
  v1::SessionEvent event;
  handshake_->Encode(effects.events[0], event);
  EXPECT_EQ(event.health().status(), v1::HEALTH_STATUS_PENDING);
  EXPECT_EQ(event.health().daemon_id(), "daemon");
}

TEST_F(HandshakeTest, EarlyCommandsAndEventsFollowOpened) {
  const Handshake::Effects opening = SendOpen(
      kResumable, "commands { request_id: 1 acquire { key: 'k' command_id: 'c' } } commands {}");
  EXPECT_EQ(opening.commands.size(), 1);
  EXPECT_THAT(opening.events, IsEmpty());
  EXPECT_THAT(FromEngine(engine::Draining{}).forwarded, IsEmpty());

  const Handshake::Effects opened = EngineOpens();
  ASSERT_EQ(opened.events.size(), 3);
  EXPECT_THAT(RefusedFields(opened), ElementsAre("request_id"));
  EXPECT_TRUE(std::holds_alternative<engine::Draining>(opened.events[2].body));
  v1::SessionEvent first;
  handshake_->Encode(opened.events[0], first);
  const auto secret = ReadResumeSecret(first.opened().resume_secret(), OpenOf(opening).session_id);
  const auto& acquire = std::get<engine::Acquire>(opened.commands.at(0));
  EXPECT_EQ(acquire.session_id, "id");
  EXPECT_EQ(acquire.owner, secret.value_or(ResumeSecret()).OwnerOf("c"));
  EXPECT_TRUE(std::holds_alternative<engine::Resumed>(opened.after.at(0)));
  EXPECT_EQ(FromEngine(engine::Draining{}).forwarded.data(), &event_);
}

TEST_F(HandshakeTest, OnlyTheFirstMessageAfterOpenedConfirmsAResume) {
  const Handshake::Effects opening = SendOpen(ResumeFields());
  EXPECT_EQ(OpenOf(opening).earlier_epoch, secret_.epoch);
  EXPECT_GT(OpenOf(opening).epoch, secret_.epoch + 1);
  EXPECT_THAT(opening.before, IsEmpty());
  EXPECT_THAT(EngineOpens().before, IsEmpty());
  EXPECT_TRUE(std::holds_alternative<engine::ConfirmResume>(Receive("").before.at(0)));
  EXPECT_THAT(Receive("").before, IsEmpty());
  OpenNewStream(kResumable);
  EXPECT_THAT(Receive("").before, IsEmpty());
}

TEST_F(HandshakeTest, ResumeNeedsTheSecretAndItsIdentity) {
  SendOpen("features: 'detach' resume { session_id: 'id' resume_secret: 'guess' }");
  EXPECT_EQ(ReasonOf(Status()), Reason::kSessionNotFound);
  NewStream("bob");
  EXPECT_THAT(SendOpen(ResumeFields()).commands, IsEmpty());
  EXPECT_EQ(ReasonOf(Status()), Reason::kPermissionDenied);
}

TEST_F(HandshakeTest, ReclaimsOnlyPastTokensOfTheSameStore) {
  const auto token_after = [this](const char* store, int64_t token) {
    NewStream();
    const Handshake::Effects effects = SendOpen(ResumeFields(absl::StrCat(
        "store_id: '", store, "' holds { key: 'k' valid { fencing_token: ", token, " } }")));
    return OpenOf(effects).known.at(0).valid.value_or(engine::ValidGrant{-1}).token;
  };
  EXPECT_EQ(token_after("store", 5), 5);
  EXPECT_EQ(token_after("other", 5), 0);
  EXPECT_EQ(token_after("store", 62'000 * limits::kTokensPerMilli), 0);
}

TEST_F(HandshakeTest, RefusesARepeatedRequestId) {
  OpenNewStream("");
  const Handshake::Effects effects =
      Receive("commands { request_id: 1 ping {} } commands { request_id: 1 ping {} }");
  EXPECT_EQ(effects.commands.size(), 1);
  EXPECT_THAT(RefusedFields(effects), ElementsAre("request_id"));
}

TEST_F(HandshakeTest, LimitsCommandsInFlightButAdmitsCancels) {
  OpenNewStream("");
  uint64_t id = 0;
  const auto ping = [&id] { return absl::StrCat("commands { request_id: ", ++id, " ping {} }"); };
  while (id + 1 < limits::kMaxInFlightPerSession) {
    v1::SessionRequest message;
    v1::SessionCommand& command = *message.add_commands();
    command.set_request_id(++id);
    command.mutable_ping();
    handshake_->OnRequest(handshake_->Decode(message, {}, now_));
  }
  const Handshake::Effects full =
      Receive(absl::StrCat(ping(), ping(), "commands { request_id: 999999999 cancel {} }"));
  EXPECT_THAT(RefusedFields(full), ElementsAre("in_flight"));
  ASSERT_EQ(full.commands.size(), 2);
  EXPECT_TRUE(std::holds_alternative<engine::Cancel>(full.commands[1]));

  // A refusal by the engine's queue makes room, and so does a response.
  const absl::Status queue_full = Fail(Reason::kLimitReached, "queue", "full");
  EXPECT_THAT(RefusedFields(handshake_->OnQueueFull(full.awaited, queue_full)),
              ElementsAre("queue"));
  FromEngine(engine::Pong());
  EXPECT_EQ(Receive(absl::StrCat(ping(), ping(), ping())).commands.size(), 2);
}

TEST_F(HandshakeTest, CloseFinishesTheSessionAfterItsCommands) {
  OpenNewStream(kResumable);
  const Handshake::Effects effects = Receive("commands { request_id: 1 ping {} } close: true");
  EXPECT_EQ(effects.commands.size(), 1);
  EXPECT_EQ(EndOf(effects), StreamEnd::kFinished);
  EXPECT_EQ(EndOf(handshake_->OnReadEnd(now_)), std::nullopt);
  EXPECT_FALSE(handshake_->end().has_value()) << "only the engine confirms it";
  FromEngine(engine::EndStream{});
  EXPECT_TRUE(Status().ok());
  EXPECT_EQ(EndOf(handshake_->OnDone(false, now_)), std::nullopt);

  OpenNewStream("");
  EXPECT_EQ(EndOf(Receive("close: true")), StreamEnd::kFinished);
  EXPECT_TRUE(Status().ok()) << "a client that cannot resume gains nothing by waiting";
}

TEST_F(HandshakeTest, HalfCloseFinishesASessionOnlyWithoutTheResumeFeature) {
  options_.behind_proxy = true;
  for (const auto& [fields, end] :
       {std::pair{"reconnect_grace { seconds: 5 }", StreamEnd::kFinished},
        std::pair{kResumable, StreamEnd::kFellSilent}}) {
    OpenNewStream(fields);
    EXPECT_EQ(EndOf(handshake_->OnReadEnd(now_)), std::nullopt);
    EXPECT_EQ(EndOf(handshake_->OnDone(false, now_)), end);
  }
}

TEST_F(HandshakeTest, BreakIsTheClientsOnlyIfNothingElseCanHaveCausedIt) {
  OpenNewStream("");
  handshake_->NoteHeard(now_ + absl::Seconds(10));
  EXPECT_EQ(EndOf(handshake_->OnCancel(now_ + absl::Seconds(28))), StreamEnd::kByClient);
  OpenNewStream("");
  EXPECT_EQ(EndOf(handshake_->OnCancel(now_ + absl::Seconds(19))), StreamEnd::kTimedOut);
  OpenNewStream("");
  handshake_->NoteCut();
  EXPECT_EQ(EndOf(handshake_->OnCancel(now_)), StreamEnd::kFellSilent);
  options_.behind_proxy = true;
  OpenNewStream("");
  EXPECT_EQ(EndOf(handshake_->OnCancel(now_)), StreamEnd::kFellSilent);
}

TEST_F(HandshakeTest, OurOwnEndIsSilenceAndADrainIsNoEndAtAll) {
  OpenNewStream("");
  FromEngine(engine::EndStream{Fail(Reason::kSessionClosed, "", "closed")});
  EXPECT_EQ(EndOf(handshake_->OnReadEnd(now_)), std::nullopt);
  EXPECT_EQ(EndOf(handshake_->OnDone(false, now_)), StreamEnd::kFellSilent);
  OpenNewStream("");
  FromEngine(engine::EndStream{Fail(Reason::kDraining, "", "drained")});
  EXPECT_EQ(EndOf(handshake_->OnDone(false, now_)), std::nullopt);
}

TEST_F(HandshakeTest, OpensNoSessionOnAStreamThatHasEnded) {
  handshake_->OnCancel(now_);
  EXPECT_THAT(SendOpen("").commands, IsEmpty());
}

}  // namespace
}  // namespace holdfast::server
