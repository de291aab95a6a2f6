// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ByteArrayOutputStream;
import java.io.File;
import java.io.PrintStream;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.logging.Handler;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import java.util.stream.Collectors;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class LoggingTest extends DaemonTestBase {
  private static final Logger LOGGER = Logger.getLogger(HoldfastClient.class.getName());

  static class Program {
    public static void main(String[] args) throws InterruptedException {
      ByteArrayOutputStream errors = new ByteArrayOutputStream();
      System.setErr(new PrintStream(errors, true));
      new Warnings().nearMaxHold("k");
      for (int i = 0; i < 3000 && !errors.toString().contains("max hold"); i++) {
        Thread.sleep(10);
      }
      System.out.println(errors);
      assertTrue(errors.toString().contains("No SLF4J providers") && errors.toString().contains("withMaxHold"));
    }
  }

  private static AutoCloseable handler(Consumer<String> publish) {
    Handler handler = new Handler() {
      @Override
      public void publish(LogRecord entry) {
        publish.accept(entry.getMessage());
      }

      @Override
      public void flush() {}

      @Override
      public void close() {}
    };
    LOGGER.addHandler(handler);
    return () -> LOGGER.removeHandler(handler);
  }

  @Test
  void blockedHandlerDoesNotDelayAResume() throws Exception {
    CompletableFuture<Void> unblock = new CompletableFuture<>();
    try (AutoCloseable blocking = handler(message -> unblock.join())) {
      HeldLock lock = client.acquire("k", DEFAULTS.withReconnectGrace(Duration.ofSeconds(30)));
      daemon.kill();
      daemon.start();
      lock.releaseAsync().get(20, TimeUnit.SECONDS);
      assertTrue(daemon.isFree("k"));
    } finally {
      unblock.complete(null);
    }
  }

  @Test
  void warningsReachStandardErrorWithoutAProvider(@TempDir Path folder) throws Exception {
    String classPath = Arrays.stream(System.getProperty("java.class.path").split(File.pathSeparator))
        .filter(entry -> !entry.contains("slf4j-jdk14"))
        .collect(Collectors.joining(File.pathSeparator));
    ChildJvm.runWith(classPath, folder, Program.class.getName());
  }

  @Test
  void reenteredPermitWarnsOnce() throws Exception {
    BlockingQueue<String> messages = new LinkedBlockingQueue<>();
    try (AutoCloseable recording = handler(messages::add)) {
      for (int i = 0; i < 3; i++) {
        client.acquire("s", DEFAULTS.withPermits(1));
      }
      Log.warn("end");
      int warnings = 0;
      for (String message = messages.take(); !message.equals("end"); message = messages.take()) {
        warnings += message.contains("semaphore") ? 1 : 0;
      }
      assertEquals(1, warnings);
    }
  }
}
