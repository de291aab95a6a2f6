// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.protobuf.ByteString;
import example.holdfast.DaemonSelector.Problem;
import holdfast.v1.Requests.AcquireResponse;
import holdfast.v1.Session.Health;
import holdfast.v1.Session.HealthStatus;
import holdfast.v1.Session.Pong;
import holdfast.v1.Session.SessionCommand;
import holdfast.v1.Session.SessionEvent;
import holdfast.v1.Session.SessionOpened;
import holdfast.v1.Session.SessionReply;
import holdfast.v1.Session.SessionRequest;
import holdfast.v1.Session.SessionResponse;
import holdfast.v1.Types;
import holdfast.v1.Types.ErrorReason;
import holdfast.v1.Types.Grant;
import io.grpc.Status;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;

/** The test is the daemon and the clock. Times are in milliseconds, and the TTL is 10 s. */
class ClientSessionTest implements ClientSession.Listener {
  private static final long MS = 1_000_000;

  enum Kind { DEFAULT, RELEASE_ON_DISCONNECT, GRACE }

  private long now;
  private final RunningClock clock = new RunningClock(() -> now * MS);
  private ClientSession session;
  private SessionRequest open;
  private SessionOpened.Builder opened;

  @Override
  public void onCommandsReady() {}

  @Override
  public void onTickDue() {}

  @Override
  public void onHealthy() {}

  private HeldLock hold(Kind kind, long lease) {
    ClientBuilder builder = InternalTestAccess.builder();
    opened = SessionOpened.newBuilder().setTtl(Wire.duration(10_000 * MS)).setStoreId(ByteString.copyFromUtf8("s"));
    switch (kind) {
      case DEFAULT -> opened.addFeatures("resume");
      case GRACE -> builder.reconnectGrace(Duration.ofSeconds(30));
      default -> builder.releaseOnDisconnect(true);
    }
    try (HoldfastClient client = builder.build()) {
      session = new ClientSession(client.dialer.settings, () -> now * MS, clock, this);
    }
    open = resume();
    Call call = new Call(LockRequest.of("", List.of("k"), LockOptions.defaults(), true), 0);
    session.acquire(call);
    Grant.Builder grant = Grant.newBuilder().setKey("k").setHoldId("h").setLease(Wire.duration(lease * MS));
    reply(SessionReply.newBuilder().setAcquire(AcquireResponse.newBuilder().setGrant(grant)));
    session.tick();
    return call.result.getNow(null);
  }

  private SessionRequest resume() {
    SessionRequest request = session.openRequest(Optional.empty());
    receive(SessionEvent.newBuilder().setOpened(opened));
    return request;
  }

  private void receive(SessionEvent.Builder event) {
    session.receive(SessionResponse.newBuilder().addEvents(event).build());
  }

  private void reply(SessionReply.Builder reply) {
    receive(SessionEvent.newBuilder().setReply(reply.setRequestId(session.nextBatch().get(0).getRequestId())));
  }

  private void say(HealthStatus status) {
    receive(SessionEvent.newBuilder().setHealth(Health.newBuilder().setStatus(status)));
  }

  private void answerPings() {
    for (SessionCommand ping : session.nextBatch()) {
      receive(SessionEvent.newBuilder().setPong(Pong.newBuilder().setRequestId(ping.getRequestId())));
    }
  }

  private void pass(long span) {
    for (long end = now + span; now < end; session.tick()) {
      now += Math.min(50, end - now);
      clock.beat();
    }
  }

  private void stall(long span) {
    now += span;
    clock.beat();
    session.tick();
  }

  private void releaseAtImpairedDaemon(HeldLock lock, ErrorReason reason) {
    CompletableFuture<?> released = lock.startRelease();
    say(HealthStatus.HEALTH_STATUS_IMPAIRED);
    int code = (reason == ErrorReason.ERROR_REASON_STORE_REFUSED ? Status.INTERNAL : Status.UNAVAILABLE)
        .getCode().value();
    reply(SessionReply.newBuilder().setError(Types.Error.newBuilder().setCode(code).setReason(reason)));
    assertTrue(released.isDone() && !released.isCompletedExceptionally());
  }

  @ParameterizedTest
  @EnumSource
  void everySessionAsksForHealthAndProbesWithItsKey(Kind kind) {
    hold(kind, 30_000);
    assertTrue(open.getOpen().getFeaturesList().contains("health"));
    SessionRequest probe = session.probeRequest();
    assertEquals("k", probe.getProbe().getKey());
    assertEquals("s", probe.getProbe().getStoreId().toStringUtf8());
    assertTrue(probe.getCommands(0).hasPing());
    assertEquals(0, probe.getCommands(0).getRequestId());
  }

  @ParameterizedTest
  @CsvSource({"30000, 3350, 2500", "6000, 2000, 1000"})
  void aStreamIsSilentWhileAPingIsOverdue(long lease, long pingAt, long timeout) {
    hold(Kind.DEFAULT, lease);
    pass(pingAt + timeout - 1);
    assertEquals(Problem.NONE, session.situation().problem());
    pass(1);
    assertEquals(Problem.SILENT, session.situation().problem());
    answerPings();
    assertEquals(Problem.NONE, session.situation().problem());
  }

  @Test
  void aStallOfTheClientIsNoSilence() {
    hold(Kind.DEFAULT, 30_000);
    pass(3350);
    stall(5000);
    assertEquals(Problem.NONE, session.situation().problem());
  }

  @Test
  void anExpiredSessionSendsNothingButTheAcknowledgement() {
    HeldLock lock = hold(Kind.DEFAULT, 30_000);
    stall(10_000);
    assertFalse(lock.isHeld());
    pass(5000);
    assertEquals(List.of(), session.nextBatch());
    assertNull(session.closeRequest());
    assertFalse(session.isOver());
    lock.startRelease();
    List<SessionCommand> sent = session.nextBatch();
    assertEquals(List.of("h"), sent.stream().map(command -> command.getLostAck().getHoldId()).toList());
    receive(SessionEvent.newBuilder().setReply(SessionReply.newBuilder().setRequestId(sent.get(0).getRequestId())));
    assertTrue(session.isOver());
  }

  @Test
  void anExpiredSessionDropsASilentStreamWithoutClosingIt() {
    hold(Kind.DEFAULT, 30_000);
    pass(10_000);
    assertNull(session.closeRequest());
    assertTrue(session.isOver());
  }

  @Test
  void aRetiredSessionIsNotClosedWhenItsLastHoldExpires() {
    hold(Kind.RELEASE_ON_DISCONNECT, 3000);
    session.onGoAway();
    stall(3000);
    assertNull(session.closeRequest());
    assertTrue(session.isOver());
  }

  @ParameterizedTest
  @EnumSource
  void aReleaseWithoutAResponseDoesNotFail(Kind kind) {
    HeldLock lock = hold(kind, 60_000);
    CompletableFuture<?> released = lock.startRelease();
    for (int second = 0; second < 11; second++) {
      assertFalse(released.isDone());
      pass(1000);
      answerPings();
    }
    assertTrue(released.isDone() && !released.isCompletedExceptionally());
  }

  @ParameterizedTest
  @CsvSource({"DEFAULT, UNREACHABLE", "GRACE, REFUSED", "RELEASE_ON_DISCONNECT, UNREACHABLE"})
  void aReleaseThatMissedTheStoreIsRepeatedElsewhere(Kind kind, String reason) {
    releaseAtImpairedDaemon(hold(kind, 30_000), ErrorReason.valueOf("ERROR_REASON_STORE_" + reason));
    pass(3350);
    answerPings();
    assertEquals(Problem.IMPAIRED, session.situation().problem());
    assertTrue(session.leave());
    SessionRequest resume = resume();
    assertEquals(1, resume.getOpen().getResume().getHolds(0).getCount());
    assertEquals("h", resume.getCommands(0).getRelease().getHoldId());
  }

  @ParameterizedTest
  @CsvSource({"30000, SERVING", "3000, IMPAIRED"})
  void thatReleaseIsForgottenWhenTheDaemonRecoversOrTheLockExpires(long lease, String status) {
    releaseAtImpairedDaemon(hold(Kind.DEFAULT, lease), ErrorReason.ERROR_REASON_STORE_UNREACHABLE);
    say(HealthStatus.valueOf("HEALTH_STATUS_" + status));
    assertFalse(session.isIdle());
    pass(3350);
    answerPings();
    assertTrue(session.isIdle());
  }

  @Test
  void aSessionThatCannotMoveStaysWithALockInUse() {
    HeldLock lock = hold(Kind.RELEASE_ON_DISCONNECT, 30_000);
    say(HealthStatus.HEALTH_STATUS_IMPAIRED);
    assertFalse(session.leave());
    assertTrue(lock.isHeld());
    assertEquals(Problem.NONE, session.situation().problem());
  }

  @Test
  void closeTriesForTwoSecondsToLeaveAnImpairedDaemon() {
    hold(Kind.DEFAULT, 30_000);
    say(HealthStatus.HEALTH_STATUS_IMPAIRED);
    session.endAndRelease(SessionPool.closedError());
    pass(1999);
    assertNull(session.closeRequest());
    assertEquals(Problem.IMPAIRED, session.situation().problem());
    pass(1);
    assertNotNull(session.closeRequest());
  }

  @Test
  void anUnconfirmedCloseLooksForADaemonForTheConnectTimeout() {
    hold(Kind.DEFAULT, 30_000);
    session.endAndRelease(SessionPool.closedError());
    assertNotNull(session.closeRequest());
    pass(1000);
    assertEquals(Problem.SILENT, session.situation().problem());
    assertTrue(session.leave());
    assertEquals("h", resume().getOpen().getResume().getHolds(0).getHoldId());
    assertNotNull(session.closeRequest());
    pass(3999);
    assertFalse(session.isOver());
    pass(1);
    assertTrue(session.isOver());
  }
}
