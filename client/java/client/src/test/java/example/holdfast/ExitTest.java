// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class ExitTest extends DaemonTestBase {
  static class Program {
    public static void main(String[] args) throws InterruptedException {
      HoldfastClient remote = HoldfastClient.builder()
          .addresses(args[0]).ttl(Duration.ofMinutes(1)).connectTimeout(Duration.ofSeconds(30)).build();
      HeldLock lock = remote.acquire("k");
      switch (args[1]) {
        case "exit" -> System.exit(0);
        case "hook at work" -> Runtime.getRuntime().addShutdownHook(
            new Thread(() -> lock.whenLost().completeOnTimeout(null, 3, TimeUnit.SECONDS).join()));
        case "thread at work" -> {
          new Thread(new CompletableFuture<>()::join).start();
          System.exit(0);
        }
        default -> { }
      }
    }
  }

  @ParameterizedTest
  @CsvSource({"return, true", "exit, true", "hook at work, false", "thread at work, false"})
  void anExitFreesRemoteKeysOnlyIfNothingRuns(String end, boolean freed, @TempDir Path folder) throws Exception {
    try (Relay relay = new Relay(folder.resolve("relay"), daemon.address())) {
      ChildJvm.run(folder, Program.class.getName(), relay.address, end);
      assertEquals(freed, freed ? daemon.becomesFree("k") : daemon.isFree("k"));
    }
  }
}
