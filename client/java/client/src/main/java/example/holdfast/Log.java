// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import io.grpc.netty.shaded.io.netty.util.concurrent.DefaultThreadFactory;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.slf4j.helpers.NOPLogger;

/** Logs on a thread of its own, so that a slow appender cannot delay a heartbeat. A long backlog is dropped. */
final class Log {
  private static final String NOP_PROVIDER = "org/slf4j/nop/NOPServiceProvider.class";
  private static final Logger LOGGER = LoggerFactory.getLogger(HoldfastClient.class);
  // Without a provider SLF4J discards everything, which only an application with slf4j-nop has asked for.
  private static final boolean HAS_PROVIDER =
      !(LOGGER instanceof NOPLogger) || Logger.class.getClassLoader().getResource(NOP_PROVIDER) != null;
  private static final Executor WRITER = new ThreadPoolExecutor(
      0, 1, 10, TimeUnit.SECONDS, new ArrayBlockingQueue<>(1024),
      new DefaultThreadFactory("holdfast-log", true), new ThreadPoolExecutor.DiscardPolicy());

  private Log() {}

  /** Loads this class, and with it the logging backend, in the calling thread and not in the I/O thread. */
  static void init() {}

  static void warn(String message) {
    warn(message, null);
  }

  static void warn(String message, Throwable cause) {
    WRITER.execute(() -> {
      if (HAS_PROVIDER) {
        LOGGER.warn(message, cause);
      } else {
        System.getLogger(HoldfastClient.class.getName()).log(System.Logger.Level.WARNING, message, cause);
      }
    });
  }

  /**
   * Writes to standard error, because logging frameworks stop in shutdown hooks of their own. Completes when the
   * message is written, or after a second.
   */
  static CompletableFuture<Void> warnAtExit(String message) {
    if (HAS_PROVIDER && LOGGER instanceof NOPLogger) {
      return CompletableFuture.completedFuture(null);
    }
    return CompletableFuture.runAsync(() -> System.err.println("WARNING: Holdfast: " + message), WRITER)
        .completeOnTimeout(null, 1, TimeUnit.SECONDS);
  }
}
