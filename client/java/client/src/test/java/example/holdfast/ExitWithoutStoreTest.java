// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import java.io.IOException;
import java.net.UnixDomainSocketAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Assumptions;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** A program releases a key at a daemon that has lost its store, and exits inside a scoped block on another key. */
@Timeout(value = 90, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class ExitWithoutStoreTest {
  @TempDir Path folder;
  private Process redis;

  static class Program {
    public static void main(String[] args) throws Exception {
      Path folder = Path.of(args[0]);
      HoldfastClient client = HoldfastClient.builder().addresses(args[1].split(","))
          .ttl(Duration.ofMinutes(1)).connectTimeout(Duration.ofSeconds(30)).build();
      HeldLock lock = client.acquire("released");
      client.withLock("working", unused -> {
        Files.createFile(folder.resolve("held"));
        awaitFile(folder.resolve("cut"));
        if (args[2].equals("hook")) {
          Runtime.getRuntime().addShutdownHook(new Thread(lock::close));
        } else {
          lock.close();
        }
        Thread exit = new Thread(() -> System.exit(0));
        exit.start();
        exit.join();
        return null;
      });
    }

    static void awaitFile(Path file) throws InterruptedException {
      while (!Files.exists(file)) {
        Thread.sleep(10);
      }
    }
  }

  @BeforeEach
  void startRedis() throws IOException, InterruptedException {
    Assumptions.assumeTrue(System.getenv("HOLDFAST_BIN") != null, "HOLDFAST_BIN is not set");
    redis = new ProcessBuilder("redis-server", "--port", "0", "--unixsocket", folder + "/redis", "--save", "")
        .directory(folder.toFile()).redirectOutput(ProcessBuilder.Redirect.DISCARD).start();
    Program.awaitFile(folder.resolve("redis"));
  }

  @AfterEach
  void stopRedis() {
    if (redis != null) {
      redis.destroyForcibly().onExit().join();
    }
  }

  @ParameterizedTest
  @CsvSource({"main, true", "hook, true", "main, false"})
  void anExitDeliversTheReleaseElsewhereOrWarns(String releaser, boolean knowsSecond) throws Exception {
    Relay link = new Relay(folder.resolve("link"), UnixDomainSocketAddress.of(folder.resolve("redis")));
    try (link; TestDaemon first = daemonOn("link"); TestDaemon second = daemonOn("redis");
        Relay remote = new Relay(folder.resolve("remote"), second.address())) {
      // Through a relay, the second daemon does not free the keys of a process that has ended.
      Future<?> program = start(first.address() + (knowsSecond ? "," + remote.address : ""), releaser);
      Program.awaitFile(folder.resolve("held"));
      link.close();
      Files.createFile(folder.resolve("cut"));
      program.get();

      String log = Files.readString(folder.resolve("child.log"));
      assertEquals(knowsSecond, second.isFree("released"), log);
      assertEquals(!knowsSecond, log.contains("No daemon confirmed the release of 'released'"), log);
      assertFalse(log.contains("'working'"), log);
      assertFalse(second.isFree("working"), log);
    }
  }

  private TestDaemon daemonOn(String socket) throws IOException {
    return new TestDaemon(Files.createDirectory(folder.resolve("on-" + socket)),
        "--store=redis+unix://" + folder.resolve(socket), "--no-grace");
  }

  private Future<?> start(String addresses, String releaser) {
    FutureTask<?> program = new FutureTask<>(() -> {
      ChildJvm.run(folder, Program.class.getName(), folder.toString(), addresses, releaser);
      return null;
    });
    new Thread(program).start();
    return program;
  }
}
