// SPDX-License-Identifier: Apache-2.0

package example.holdfast.junit;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;

/** A holdfastd process and the folder of its socket, store and log. */
final class DaemonProcess implements AutoCloseable {
  /** Matches a folder under which a socket's path fits sun_path and needs no escaping in an address. */
  private static final String SHORT_PATH = "/[\\w./-]{0,60}";

  private final Path folder;
  private Process process; // exits when the system closes the pipe to its standard input

  private DaemonProcess(Path folder) {
    this.folder = folder;
  }

  /** Returns when the daemon is serving. A program name without a slash is looked up in PATH. */
  static DaemonProcess start(String program, List<String> flags, Duration timeout) throws IOException {
    String parent = System.getProperty("java.io.tmpdir");
    DaemonProcess daemon = new DaemonProcess(
        Files.createTempDirectory(Path.of(parent.matches(SHORT_PATH) ? parent : "/tmp"), "hf-"));
    try {
      daemon.spawn(program, flags);
      daemon.awaitServing(program, timeout);
      return daemon;
    } catch (IOException | RuntimeException e) {
      daemon.close();
      throw e;
    }
  }

  String address() {
    return "unix://" + folder.resolve("holdfast.sock");
  }

  @Override
  public void close() {
    if (process != null) {
      process.destroyForcibly().onExit().join(); // the store is discarded, so there is nothing to shut down
    }
    try (Stream<Path> files = Files.walk(folder)) {
      for (Path file : files.sorted(Comparator.reverseOrder()).toList()) {
        Files.delete(file);
      }
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  private void spawn(String program, List<String> flags) throws IOException {
    List<String> command = new ArrayList<>(List.of(program, "--listen=" + address(),
        "--store=memory:" + folder.resolve("state"), "--no-grace", "--exit-on-stdin-close"));
    command.addAll(flags);
    ProcessBuilder builder = new ProcessBuilder(command).redirectError(folder.resolve("log").toFile());
    builder.environment().keySet()
        .removeIf(name -> name.startsWith("HOLDFAST_") || name.startsWith("LISTEN_") || name.equals("NOTIFY_SOCKET"));
    try {
      process = builder.start();
    } catch (IOException e) {
      throw new IOException(e.getMessage() + "; put holdfastd in PATH, set HOLDFAST_TEST_BINARY to its path, "
          + "or set HOLDFAST_TEST_ADDRESS to a running daemon", e);
    }
  }

  private void awaitServing(String program, Duration timeout) throws IOException {
    // A pipe cannot be read with a timeout. The thread ends with the daemon at the latest.
    CompletableFuture<String> failure = new CompletableFuture<>();
    Thread reader = new Thread(() -> {
      try {
        boolean serving = process.inputReader().lines().anyMatch(line -> line.startsWith("serving: "));
        failure.complete(serving ? null : "it exited");
      } catch (UncheckedIOException e) {
        failure.complete(e.getMessage());
      }
    }, "holdfast-test-server");
    reader.setDaemon(true);
    reader.start();
    String cause = failure.completeOnTimeout("it timed out", timeout.toNanos(), TimeUnit.NANOSECONDS).join();
    if (cause != null) {
      String log = new String(Files.readAllBytes(folder.resolve("log")), StandardCharsets.UTF_8);
      throw new IOException(program + " did not start: " + cause + "\n" + log);
    }
  }
}
