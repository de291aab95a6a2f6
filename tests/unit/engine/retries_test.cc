// SPDX-License-Identifier: Apache-2.0
#include "src/base/limits.h"
#include "src/engine/core/command_log.h"
#include "tests/unit/engine/engine_rig.h"

namespace holdfast::engine {
namespace {

// Long enough to stand for an owner.
constexpr char kLongId[] = "command-of-a-bare-lease";

Acquire WithCommand(EngineRig& rig, const std::string& id, const std::string& owner = kAlice) {
  Acquire acquire = rig.MakeAcquire("k", owner);
  acquire.command_id = id;
  return acquire;
}

TEST(Retries, ARepeatedAcquireCountsOnce) {
  EngineRig rig;
  rig.Open(1);
  const Grant first = rig.Take(1, WithCommand(rig, "c1"));
  const Grant second = rig.Take(1, WithCommand(rig, "c1"));
  EXPECT_EQ(second.hold_id, first.hold_id);
  EXPECT_EQ(second.hold_count, 1u);
  EXPECT_EQ(rig.Answer<ReleaseAnswer>(1, rig.GiveUp(1, first))->remaining_count, 0u);
}

TEST(Retries, ABareCommandIdThatStandsForTheOwnerHasSixteenBytes) {
  EngineRig rig;
  rig.Open(1);
  const std::string just_short(15, 'c');
  EXPECT_EQ(rig.Refused(7, rig.Ask(7, WithCommand(rig, just_short, ""))), Reason::kInvalidField);
  AcquireAll set;
  set.ns = "default";
  set.keys = {{"a", Mode::kExclusive, 0}, {"b", Mode::kExclusive, 0}};
  set.command_id = just_short;
  EXPECT_EQ(rig.Refused(7, rig.Tell(7, set)), Reason::kInvalidField);
  rig.Take(7, WithCommand(rig, std::string(16, 'c'), ""));
  Acquire owned = WithCommand(rig, just_short, kBob);
  owned.name.key = "a";
  rig.Take(8, owned);
  Acquire in_session = WithCommand(rig, "1", "");
  in_session.name.key = "b";
  rig.Take(1, in_session);
}

TEST(Retries, ALateCopySaysWhatRemainsOfTheLease) {
  EngineRig rig;
  rig.Open(1);
  rig.Take(1, WithCommand(rig, "c1"));
  rig.Pass(absl::Seconds(4));
  const Grant copy = rig.Take(1, WithCommand(rig, "c1"));
  EXPECT_EQ(copy.lease, absl::Seconds(26));
  EXPECT_EQ(copy.waited, absl::ZeroDuration());
}

TEST(Retries, ACopyThatJoinsAWaiterCountsFromItsOwnRequest) {
  EngineRig rig;
  rig.Open(1);
  rig.Open(2);
  const Grant held = rig.Take(1, rig.MakeAcquire("k", kBob));
  Acquire waiting = WithCommand(rig, "c1");
  waiting.wait = absl::Minutes(1);
  const uint64_t first = rig.Ask(2, waiting);
  rig.Pass(absl::Seconds(3));
  const uint64_t second = rig.Ask(2, waiting);
  rig.Pass(absl::Seconds(2));
  rig.GiveUp(1, held);
  EXPECT_EQ(rig.Answer<Grant>(2, first)->waited, absl::Milliseconds(4995));
  EXPECT_EQ(rig.Answer<Grant>(2, second)->waited, absl::Milliseconds(1998));
  EXPECT_EQ(rig.Answer<Grant>(2, second)->hold_count, 1u);
}

TEST(Retries, ARepeatedReleaseDoesNotReleaseAReentry) {
  EngineRig rig;
  rig.Open(1);
  rig.Take(1, rig.MakeAcquire("k", kAlice));
  const Grant inner = rig.Take(1, rig.MakeAcquire("k", kAlice));
  EXPECT_EQ(rig.Answer<ReleaseAnswer>(1, rig.GiveUp(1, inner, "r1"))->remaining_count, 1u);
  EXPECT_EQ(rig.Answer<ReleaseAnswer>(1, rig.GiveUp(1, inner, "r1"))->remaining_count, 1u);
  EXPECT_EQ(rig.OwnerOf("k"), kAlice);
}

TEST(Retries, ARepeatedReleaseOfTheLastCountIsAnsweredAgain) {
  EngineRig rig;
  const Grant bare = rig.Take(5, rig.MakeAcquire("k", kAlice));
  EXPECT_EQ(rig.Answer<ReleaseAnswer>(6, rig.GiveUp(6, bare, "r1"))->remaining_count, 0u);
  EXPECT_EQ(rig.Answer<ReleaseAnswer>(7, rig.GiveUp(7, bare, "r1"))->remaining_count, 0u);
  EXPECT_EQ(rig.Refused(8, rig.GiveUp(8, bare)), Reason::kLeaseExpired);
}

TEST(Retries, OneIdForTwoCommandsIsAnError) {
  EngineRig rig;
  rig.Open(1);
  rig.Take(1, WithCommand(rig, "c1"));
  Acquire other = WithCommand(rig, "c1");
  other.lease = absl::Seconds(20);
  EXPECT_EQ(rig.Refused(1, rig.Ask(1, other)), Reason::kCommandMismatch);
}

TEST(Retries, ARepeatedAcquireWhoseHoldIsOverIsNotRunAgain) {
  EngineRig rig;
  rig.Open(1);
  rig.GiveUp(1, rig.Take(1, WithCommand(rig, "c1")));
  EXPECT_EQ(rig.Refused(1, rig.Ask(1, WithCommand(rig, "c1"))), Reason::kLeaseExpired);
  const Grant bare = rig.Take(5, WithCommand(rig, kLongId, ""));
  EXPECT_EQ(rig.Take(6, WithCommand(rig, kLongId, "")).hold_id, bare.hold_id);
  rig.GiveUp(7, bare);
  EXPECT_EQ(rig.Refused(8, rig.Ask(8, WithCommand(rig, kLongId, ""))), Reason::kLeaseExpired);
  EXPECT_EQ(rig.OwnerOf("k"), "");
}

TEST(Retries, AForgottenCommandIsRefusedNotRun) {
  EngineRig rig;
  rig.Open(1, absl::ZeroDuration());
  rig.GiveUp(1, rig.Take(1, WithCommand(rig, "c1")));
  rig.Pass(limits::kCommandMemory);
  EXPECT_EQ(rig.Refused(1, rig.Ask(1, WithCommand(rig, "c1"))), Reason::kCommandForgotten);
  EXPECT_EQ(rig.OwnerOf("k"), "");
}

TEST(Retries, LongAnswersAreRememberedAsFarAsTheyFit) {
  CommandLog log;
  Grant grant;
  grant.name = {"default", std::string(limits::kMaxKeyBytes, 'k')};
  const LoggedAnswer answer{AllGranted{std::vector<Grant>(16, grant)}, {}, 0, {}};
  const auto command = [](size_t n) { return absl::StrCat("command-", n); };
  const size_t fit = limits::kRememberedBytes / (16 * limits::kMaxKeyBytes);
  ASSERT_LT(fit, limits::kRememberedCommands);
  for (size_t n = 0; n <= fit; ++n) {
    log.Begin(command(n), 1, {});
    log.Finish(command(n), answer, /*pinned=*/false, {});
  }
  EXPECT_TRUE(std::holds_alternative<CommandLog::Forgotten>(log.Find(command(0), 1, {})));
  EXPECT_TRUE(std::holds_alternative<LoggedAnswer>(log.Find(command(fit), 1, {})));
}

TEST(Retries, LongAnswersArePinnedAsFarAsTheyFit) {
  CommandLog log;
  Grant grant;
  grant.name = {"default", std::string(limits::kMaxKeyBytes, 'k')};
  const LoggedAnswer answer{AllGranted{std::vector<Grant>(16, grant)}, {}, 0, {}};
  size_t pinned = 0;
  for (; log.MayPin(); ++pinned) {
    log.Begin(absl::StrCat(pinned), 1, {});
    log.Finish(absl::StrCat(pinned), answer, /*pinned=*/true, {});
  }
  EXPECT_LE(pinned, limits::kRememberedBytes / (16 * limits::kMaxKeyBytes) + 1);
  log.Unpin("0", {});
  log.Unpin("1", {});
  EXPECT_TRUE(log.MayPin());
}

TEST(Retries, AHoldThatIsOnItsWayBackIsNotToldAgain) {
  EngineRig rig;
  rig.Open(1);
  const Grant grant = rig.Take(1, WithCommand(rig, "c1"));
  rig.RefuseAll();
  rig.GiveUp(1, grant);
  EXPECT_EQ(rig.Refused(1, rig.Ask(1, WithCommand(rig, "c1"))), Reason::kLeaseExpired);
}

TEST(Retries, ACommandIsRememberedAsLongAsItsHoldLives) {
  EngineRig rig;
  rig.Open(1, absl::ZeroDuration());
  const Grant first = rig.Take(1, WithCommand(rig, "c1"));
  rig.Pass(limits::kCommandMemory * 3);
  EXPECT_EQ(rig.Take(1, WithCommand(rig, "c1")).hold_id, first.hold_id);
}

TEST(Retries, ACommandWithoutEffectMayBeRunAgain) {
  EngineRig rig;
  rig.Open(1);
  rig.Open(2);
  const Grant held = rig.Take(1, rig.MakeAcquire("k", kBob));
  EXPECT_TRUE(rig.Answer<NotAcquired>(2, rig.Ask(2, WithCommand(rig, "c1"))).has_value());
  rig.GiveUp(1, held);
  EXPECT_EQ(rig.Take(2, WithCommand(rig, "c1")).hold_count, 1u);
}

TEST(Retries, AnUndoneAcquireMayBeRunAgain) {
  EngineRig rig;
  LoseTheAnswer(rig, 5, [&] { return rig.Ask(5, WithCommand(rig, "c1")); });
  const Grant grant = rig.Take(6, WithCommand(rig, "c1"));
  EXPECT_EQ(grant.hold_count, 1u);
  EXPECT_EQ(rig.Answer<ReleaseAnswer>(7, rig.GiveUp(7, grant))->remaining_count, 0u);
}

TEST(Retries, AReleaseWhoseAnswerWasLostIsDoneOnce) {
  EngineRig rig;
  rig.Open(1);
  rig.Take(1, rig.MakeAcquire("k", kAlice));
  const Grant inner = rig.Take(1, rig.MakeAcquire("k", kAlice));
  LoseTheAnswer(rig, 1, [&] { return rig.GiveUp(1, inner, "r1"); });
  EXPECT_EQ(rig.Answer<ReleaseAnswer>(1, rig.GiveUp(1, inner, "r1"))->remaining_count, 1u);
}

TEST(Retries, ABareReleaseWhoseAnswerWasLostIsNotSaidToHaveComeTooLate) {
  EngineRig rig;
  const Grant bare = rig.Take(1, rig.MakeAcquire("k", kAlice));
  LoseTheAnswer(rig, 1, [&] { return rig.GiveUp(1, bare, "r1"); });
  EXPECT_EQ(rig.OwnerOf("k"), "");
  EXPECT_EQ(rig.Refused(1, rig.GiveUp(1, bare, "r1")), Reason::kCommandForgotten);
}

TEST(Retries, ABareLeaseIsFoundByItsHoldWhereItsOpIsForgotten) {
  EngineRig rig;
  Grant first;
  for (int n = 1; n <= static_cast<int>(limits::kOpsPerHold) + 2; ++n) {
    Acquire acquire = rig.MakeAcquire("k", kAlice);
    acquire.command_id = absl::StrCat("c", n);
    const Grant grant = rig.Take(10 + n, acquire);
    if (n == 1) first = grant;
  }
  Acquire again = rig.MakeAcquire("k", kAlice);
  again.command_id = "c1";
  const Grant copy = rig.Take(20, again);
  EXPECT_EQ(copy.hold_id, first.hold_id);
  EXPECT_EQ(copy.hold_count, limits::kOpsPerHold + 2) << "nothing is counted twice";
}

// ---- copies of one command

TEST(Retries, TheNewestCopySaysHowLongItsCallerWaits) {
  EngineRig rig;
  rig.Take(1, rig.MakeAcquire("k", kBob));
  Acquire acquire = rig.MakeAcquire("k", kAlice);
  acquire.command_id = "a-command-of-the-tests";
  acquire.wait = absl::Seconds(20);
  const uint64_t first = rig.Ask(2, acquire);
  rig.Pass(absl::Seconds(1));
  acquire.wait = absl::Seconds(2);
  const uint64_t second = rig.Ask(3, acquire);
  rig.Pass(absl::Milliseconds(1999));
  EXPECT_EQ(rig.Answers(3, second), 0);
  rig.Pass(absl::Milliseconds(1));
  for (const auto& [channel, request] : {std::pair(2, first), std::pair(3, second)}) {
    const auto answer = rig.Answer<NotAcquired>(channel, request);
    ASSERT_TRUE(answer.has_value());
    EXPECT_EQ(answer->reason, NotAcquiredReason::kWaitExpired);
  }
}

TEST(Retries, CopiesThatWaitForOneAnswerAreBounded) {
  EngineRig rig;
  rig.Take(1, rig.MakeAcquire("k", kBob));
  Acquire acquire = rig.MakeAcquire("k", kAlice);
  acquire.command_id = "a-command-of-the-tests";
  acquire.wait = absl::Seconds(20);
  for (size_t n = 0; n < limits::kMaxCopies; ++n) rig.Ask(2, acquire);
  EXPECT_EQ(rig.Refused(2, rig.Ask(2, acquire)), Reason::kLimitReached);
}

TEST(Scale, WaitsThatAreOverLeaveNoTimerForTheirTime) {
  EngineRig rig;
  for (int n = 0; n < 100; ++n) {
    Acquire acquire = rig.MakeAcquire("k", kAlice);
    acquire.wait = absl::Hours(24);
    rig.GiveUp(1, rig.Take(1, acquire));
  }
  rig.Pass(absl::Seconds(11));
  EXPECT_TRUE(rig.engine().NextDeadline().is_infinite());
}

// ---- who asks

TEST(Retries, AnotherOwnersCommandOfTheSameIdIsAnotherCommand) {
  EngineRig rig;
  Acquire acquire = rig.MakeAcquire("k", kAlice);
  acquire.command_id = "1";
  rig.GiveUp(1, rig.Take(1, acquire));
  acquire.owner = kBob;
  EXPECT_EQ(rig.Take(2, acquire).owner, kBob);
}

TEST(Retries, ARefusedReleaseOfAStrangersIsNotTheOwners) {
  EngineRig rig;
  const Grant grant = rig.Take(1, rig.MakeAcquire("k", kAlice));
  Grant guessed = grant;
  guessed.owner = kBob;
  rig.HoldUp();
  const uint64_t strangers = rig.GiveUp(2, guessed, "1");
  const uint64_t owners = rig.GiveUp(1, grant, "1");
  rig.LetGo();
  EXPECT_EQ(rig.Refused(2, strangers), Reason::kNotOwner);
  EXPECT_TRUE(rig.Answer<ReleaseAnswer>(1, owners).has_value());
}

TEST(Retries, WhoKnowsASessionsIdIsNotToldWhatItsStreamWasGranted) {
  EngineRig rig;
  const std::string session = rig.Open(1);
  Acquire acquire = rig.MakeAcquire("k");
  acquire.command_id = "1";
  const Grant grant = rig.Take(1, acquire);
  acquire.session_id = session;
  EXPECT_EQ(rig.Refused(2, rig.Ask(2, acquire)), Reason::kInvalidField);
  acquire.command_id = "an-id-of-sixteen-bytes";
  const auto busy = rig.Answer<NotAcquired>(2, rig.Ask(2, acquire));
  EXPECT_TRUE(busy.has_value());
}

TEST(Retries, ARenewalOfABareLeaseThatIsOverIsNotRepeatedFromMemory) {
  EngineRig rig;
  const Grant grant = rig.Take(1, rig.MakeAcquire("k", kAlice));
  Renew renew;
  renew.name = grant.name;
  renew.owner = grant.owner;
  renew.hold_id = grant.hold_id;
  renew.lease = absl::Seconds(20);
  renew.command_id = "1";
  const auto renewed = rig.Answer<RenewAnswer>(1, rig.Tell(1, renew));
  ASSERT_TRUE(renewed.has_value());
  rig.Pass(absl::Seconds(1));
  const auto again = rig.Answer<RenewAnswer>(1, rig.Tell(1, renew));
  ASSERT_TRUE(again.has_value());
  EXPECT_EQ(again->lease, renewed->lease - absl::Seconds(1));
  rig.Flush();
  EXPECT_EQ(rig.Refused(1, rig.Tell(1, renew)), Reason::kLeaseExpired);
}

// Redis declines to look while its replicas may not know this daemon.
TEST(Retries, ARenewalRetriedInAGracePeriodReportsNoLoss) {
  EngineRig rig;
  const Grant grant = rig.Take(1, rig.MakeAcquire("k", kAlice));
  Renew renew;
  renew.name = grant.name;
  renew.owner = grant.owner;
  renew.hold_id = grant.hold_id;
  renew.command_id = "1";
  ASSERT_TRUE(rig.Answer<RenewAnswer>(1, rig.Tell(1, renew)).has_value());
  rig.HoldUp();
  const uint64_t retry = rig.Tell(1, renew);
  rig.engine().OnStoreReply({rig.held_up().back().id, InGrace{absl::Seconds(5)}}, rig.now());
  rig.Pass(absl::Milliseconds(1));
  EXPECT_EQ(rig.Refused(1, retry), Reason::kGracePeriod);
}

// With fingerprints of 32 bits, about 20 of the new commands would pass for forgotten ones.
TEST(Retries, ANewCommandIsNotTakenForOneOfManyForgottenOnes) {
  constexpr int kCommands = 300'000;
  const auto key = [](int number) {
    return CommandLog::Key("session", {"default", "k"}, std::to_string(1'000'000 + number));
  };
  CommandLog log;
  for (int i = 0; i < kCommands; ++i) {
    log.Begin(key(i), 1, {});
    log.GiveUp(key(i));
  }
  for (int i = kCommands; i < 2 * kCommands; ++i) {
    ASSERT_TRUE(std::holds_alternative<CommandLog::New>(log.Find(key(i), 1, {}))) << i;
  }
}

}  // namespace
}  // namespace holdfast::engine
