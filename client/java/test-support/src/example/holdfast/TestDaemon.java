// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletionException;

/** A daemon from HOLDFAST_BIN that a test can stop and start again. Closing it also closes its clients. */
public final class TestDaemon implements AutoCloseable {
  private final Path folder;
  private final List<String> options;
  private final List<HoldfastClient> clients = new ArrayList<>();
  private int generation;
  private Process process;
  private HoldfastClient prober;

  /** Without options, it has a memory store. */
  public TestDaemon(Path folder, String... options) throws IOException {
    this.folder = folder;
    this.options = List.of(options);
    start();
  }

  public String address() {
    return "unix://" + folder.resolve("socket");
  }

  /** Starts with a new state directory. */
  public void startEmpty() throws IOException {
    generation++;
    start();
  }

  public void start() throws IOException {
    List<String> command = new ArrayList<>(List.of(program("holdfastd"), "--listen=" + address()));
    command.addAll(options.isEmpty() ? List.of("--store=memory:" + folder.resolve("state" + generation)) : options);
    process = new ProcessBuilder(command)
        .redirectError(ProcessBuilder.Redirect.DISCARD)
        .start();
    if (process.inputReader().lines().noneMatch(line -> line.startsWith("serving: "))) {
      throw new IOException("the daemon did not start");
    }
  }

  public void kill() {
    process.destroyForcibly().onExit().join();
  }

  /** Shuts the daemon down gracefully. */
  public void stop() {
    shell("kill $0");
    process.onExit().join();
  }

  /** Returns when all of the daemon's threads have stopped. */
  public void freeze() {
    shell("kill -STOP $0; while grep -h ^State: /proc/$0/task/*/status | grep -qv stopped; do :; done");
  }

  public void thaw() {
    shell("kill -CONT $0");
  }

  private void shell(String script) {
    try {
      new ProcessBuilder("sh", "-c", script, Long.toString(process.pid())).start().onExit().join();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  public void cli(String... arguments) throws IOException {
    List<String> command = new ArrayList<>(List.of(program("holdfast"), "--address=" + address()));
    command.addAll(List.of(arguments));
    if (new ProcessBuilder(command).start().onExit().join().exitValue() != 0) {
      throw new IOException(command + " failed");
    }
  }

  public HoldfastClient client() {
    return client(HoldfastClient.builder());
  }

  public HoldfastClient client(ClientBuilder builder) {
    HoldfastClient client = builder.addresses(address()).connectTimeout(Duration.ofSeconds(30)).build();
    clients.add(client);
    return client;
  }

  public boolean isFree(String key) {
    return isFreeWithin(key, Duration.ZERO);
  }

  /** Allows for a release that is on its way, but not for a lease to end. */
  public boolean becomesFree(String key) {
    return isFreeWithin(key, Duration.ofSeconds(10));
  }

  public boolean isFreeWithin(String key, Duration wait) {
    prober = prober == null ? client() : prober;
    try {
      prober.acquireAsync(key, LockOptions.defaults().withWait(wait)).join().close();
      return true;
    } catch (CompletionException e) {
      if (e.getCause() instanceof LockBusyException) {
        return false;
      }
      throw e;
    }
  }

  @Override
  public void close() {
    clients.forEach(HoldfastClient::close);
    kill();
  }

  private static String program(String name) {
    return Path.of(System.getenv("HOLDFAST_BIN"), name).toString();
  }
}
