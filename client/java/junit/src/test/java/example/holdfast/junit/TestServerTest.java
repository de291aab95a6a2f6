// SPDX-License-Identifier: Apache-2.0

package example.holdfast.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import example.holdfast.HeldLock;
import example.holdfast.HoldfastClient;
import example.holdfast.LockBusyException;
import example.holdfast.LockLostException;
import example.holdfast.LockOptions;
import example.holdfast.LossReason;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.SocketException;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.Channels;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.io.TempDir;

@EnabledIfEnvironmentVariable(named = "HOLDFAST_BIN", matches = ".+")
@Timeout(value = 90, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class TestServerTest {
  static final Path BINARY = Path.of(System.getenv().getOrDefault("HOLDFAST_BIN", ""), "holdfastd");

  @RegisterExtension
  static final HoldfastExtension HOLDFAST = new HoldfastExtension(TestServer.builder().binary(BINARY));

  @TempDir
  Path scratch;

  static Path socketOf(String address) {
    return Path.of(address.substring("unix://".length()));
  }

  @Test
  void holdMakesAKeyBusyUntilItIsClosed(TestServer server, HoldfastClient client) {
    try (HeldLock held = server.hold("k")) {
      assertThrows(LockBusyException.class, () -> server.hold(held.keys().get(0)));
      assertTrue(client.tryAcquire("k", LockOptions.defaults().withShared()).isEmpty());
    }
    assertTrue(client.tryAcquire("k").isPresent());
  }

  @Test
  void everyHolderKnowsWhenLoseReturns(TestServer server) {
    List<HoldfastClient> clients = List.of(server.client(), server.newClient());
    LockOptions reader = LockOptions.defaults().withShared().withoutReentry();
    HeldLock other = server.hold("other");
    for (int round = 0; round < 20; round++) {
      List<HeldLock> readers =
          IntStream.range(0, 20).mapToObj(i -> clients.get(i % 2).tryAcquire("k", reader).orElseThrow()).toList();
      server.lose("k");
      readers.forEach(lock -> assertEquals(LossReason.FORCED, lock.whenLost().getNow(null).reason()));
    }
    assertTrue(other.isHeld());
    assertThrows(IllegalStateException.class, () -> server.lose("k"));
  }

  @Test
  void workCanLoseItsOwnLock(TestServer server, HoldfastClient client) {
    assertThrows(LockLostException.class, () -> client.withLock("k", lock -> {
      server.lose("k");
      return server.hold("k");
    }));
  }

  @Test
  void closeRemovesAPrivateFolder(TestServer server) throws IOException {
    HeldLock lock = server.hold("k");
    Path folder = socketOf(server.address()).getParent();
    assertEquals("rwx------", PosixFilePermissions.toString(Files.getPosixFilePermissions(folder)));
    server.close();
    assertFalse(lock.isHeld());
    assertFalse(Files.exists(folder));
    assertThrows(IllegalStateException.class, server::newClient);
  }

  @Test
  void serversOnARunningDaemonHaveTheirOwnNamespaces(TestServer running) {
    HeldLock kept = running.hold("k");
    TestServer.Builder guests = TestServer.builder().address(running.address());
    try (TestServer first = guests.start(); TestServer second = guests.start()) {
      HeldLock lost = first.hold("k");
      HeldLock other = second.hold("k");
      first.lose("k");
      assertFalse(lost.isHeld());
      other.close();
    }
    kept.close();
  }

  @Test
  void failedStartReportsTheDaemonsError() {
    TestServer.Builder builder = TestServer.builder().binary(BINARY).flags("--no-such-flag");
    assertTrue(assertThrows(UncheckedIOException.class, builder::start).getMessage().contains("no-such-flag"));
  }

  @Test
  void lookupOrder(TestServer running) throws IOException {
    String missing = scratch.resolve("missing").toString();
    String path = BINARY.getParent().toString();
    assertEquals(running.address(),
        report(Map.of("HOLDFAST_TEST_ADDRESS", running.address(), "HOLDFAST_TEST_BINARY", missing)));
    assertTrue(report(Map.of("HOLDFAST_TEST_BINARY", missing, "PATH", path)).contains(missing));
    assertTrue(report(Map.of("PATH", path)).startsWith("unix://"));
    assertTrue(report(Map.of("PATH", missing)).contains("HOLDFAST_TEST_BINARY"));
  }

  @Test
  void daemonIgnoresTheEnvironmentAndEndsWithAKilledJvm() throws IOException {
    String missing = scratch.resolve("missing").toString();
    Process test = spawn(Map.of("HOLDFAST_TEST_BINARY", BINARY.toString(), "HOLDFAST_CONFIG", missing,
        "HOLDFAST_AUTH_TOKEN_FILE", missing, "HOLDFAST_NAMESPACE", missing), "lock");
    Path socket = socketOf(test.inputReader().readLine());
    SocketChannel.open(UnixDomainSocketAddress.of(socket)).close();
    test.toHandle().destroyForcibly(); // unlike the Process's method, it leaves the child's input open
    // A live daemon ends a silent connection too, so only a refused one proves that it has exited.
    assertThrows(SocketException.class, () -> {
      for (int round = 0; round < 3; round++) {
        awaitEnd(SocketChannel.open(UnixDomainSocketAddress.of(socket)));
      }
    });
    assertEquals(128 + 9, test.onExit().join().exitValue());
    new ProcessBuilder("rm", "-r", socket.getParent().toString()).start().onExit().join();
  }

  private static void awaitEnd(SocketChannel connection) {
    try (connection) {
      Channels.newInputStream(connection).readAllBytes();
    } catch (IOException e) {
      // A reset is an end too.
    }
  }

  private String report(Map<String, String> environment) throws IOException {
    Process test = spawn(environment, "start");
    test.getOutputStream().close();
    String line = test.inputReader().readLine();
    test.onExit().join();
    return line;
  }

  /** Runs {@link Child} with a temporary folder that is too long for a socket. */
  private Process spawn(Map<String, String> environment, String action) throws IOException {
    Path deep = Files.createDirectories(scratch.resolve("x".repeat(120)));
    ProcessBuilder builder = new ProcessBuilder(
        Path.of(System.getProperty("java.home"), "bin", "java").toString(), "-XX:TieredStopAtLevel=1",
        "-Djava.io.tmpdir=" + deep, "-cp", System.getProperty("java.class.path"), Child.class.getName(), action);
    builder.environment().keySet().removeIf(name -> name.startsWith("HOLDFAST_"));
    builder.environment().putAll(environment);
    return builder.redirectError(ProcessBuilder.Redirect.DISCARD).start();
  }

  /** Prints its server's address or the failure, and runs until its input ends. */
  static final class Child {
    public static void main(String[] args) throws IOException {
      try (TestServer server = TestServer.start()) {
        if (args[0].equals("lock")) {
          server.hold("k");
        }
        System.out.println(server.address());
        System.in.read();
      } catch (UncheckedIOException e) {
        System.out.println(e.getMessage());
      }
    }
  }
}
