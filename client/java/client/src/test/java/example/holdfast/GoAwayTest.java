// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import holdfast.v1.LockServiceGrpc;
import holdfast.v1.Session.Health;
import holdfast.v1.Session.HealthStatus;
import holdfast.v1.Session.SessionEvent;
import holdfast.v1.Session.SessionOpened;
import holdfast.v1.Session.SessionRequest;
import holdfast.v1.Session.SessionResponse;
import io.grpc.Server;
import io.grpc.netty.shaded.io.grpc.netty.NettyServerBuilder;
import io.grpc.stub.StreamObserver;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

@Timeout(value = 90, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class GoAwayTest {
  /** Reports what its streams receive, and sends only what the test tells it to. */
  private static final class FakeDaemon extends LockServiceGrpc.LockServiceImplBase implements AutoCloseable {
    final BlockingQueue<String> received = new LinkedBlockingQueue<>();
    final Server server = NettyServerBuilder.forAddress(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0))
        .addService(this).build();
    private volatile StreamObserver<SessionResponse> responses;

    @Override
    public StreamObserver<SessionRequest> session(StreamObserver<SessionResponse> stream) {
      responses = stream;
      return new StreamObserver<>() {
        @Override
        public void onNext(SessionRequest request) {
          received.add(request.hasProbe() ? "probe" : request.hasOpen() ? "open" : "commands");
        }

        @Override
        public void onError(Throwable cause) {
          received.add("reset");
        }

        @Override
        public void onCompleted() {}
      };
    }

    Relay start(Path socket) throws IOException {
      return new Relay(socket, server.start().getListenSockets().get(0));
    }

    void send(SessionEvent.Builder event) {
      responses.onNext(SessionResponse.newBuilder().addEvents(event).build());
    }

    @Override
    public void close() {
      server.shutdownNow();
    }
  }

  @Test
  void aProbeThatIsGoingAwayItselfIsNoSuccessor(@TempDir Path folder) throws Exception {
    try (FakeDaemon first = new FakeDaemon(); Relay toFirst = first.start(folder.resolve("first"));
        FakeDaemon second = new FakeDaemon(); Relay toSecond = second.start(folder.resolve("second"));
        HoldfastClient client = InternalTestAccess.builder()
            .addresses(toFirst.address, toSecond.address).connectTimeout(Duration.ofMinutes(1)).build()) {
      client.acquireAsync("k", LockOptions.defaults());
      assertEquals("open", first.received.take());
      first.send(SessionEvent.newBuilder()
          .setOpened(SessionOpened.newBuilder().setDaemonId("1").addFeatures("resume")));
      assertEquals("commands", first.received.take());
      first.server.shutdown();
      assertEquals("probe", second.received.take());
      second.server.shutdown();
      while (!toSecond.hasForwarded("app_requested")) { // the text of gRPC's GOAWAY
        Thread.sleep(10);
      }
      second.send(SessionEvent.newBuilder()
          .setHealth(Health.newBuilder().setDaemonId("2").setStatus(HealthStatus.HEALTH_STATUS_SERVING)));
      assertEquals("reset", second.received.take());
      assertTrue(first.received.stream().noneMatch("reset"::equals));
    }
  }
}
