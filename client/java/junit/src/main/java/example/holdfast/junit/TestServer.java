// SPDX-License-Identifier: Apache-2.0

package example.holdfast.junit;

import example.holdfast.ClientBuilder;
import example.holdfast.HeldLock;
import example.holdfast.HoldfastClient;
import example.holdfast.InternalTestAccess;
import example.holdfast.LockBusyException;
import example.holdfast.LockOptions;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Consumer;

/**
 * A private daemon with an empty store. It exits with the JVM, however abruptly that ends. Thread-safe.
 * {@link HoldfastExtension} provides one for each test, but this class does not need JUnit.
 *
 * <p>Unless the builder names an address or a binary, a server uses the running daemon at HOLDFAST_TEST_ADDRESS, or
 * else starts HOLDFAST_TEST_BINARY, or else holdfastd from PATH. The daemon and the clients ignore all other HOLDFAST_*
 * variables.
 */
public final class TestServer implements AutoCloseable {
  /** Bounds each wait for the daemon. It is generous because test machines are often overloaded. */
  private static final Duration TIMEOUT = Duration.ofSeconds(30);

  private final String address;
  private final String namespace;
  private final DaemonProcess daemon; // null if it was running already
  private final List<HoldfastClient> clients = new ArrayList<>();
  private HoldfastClient client;
  private HoldfastClient rival; // for hold and lose
  private boolean closed;

  private TestServer(String address, String namespace, DaemonProcess daemon) {
    this.address = address;
    this.namespace = namespace;
    this.daemon = daemon;
  }

  /** Starts a server with the defaults; see {@link Builder#start}. */
  public static TestServer start() {
    return builder().start();
  }

  public static Builder builder() {
    return new Builder();
  }

  /** The daemon's address, for code that creates its own client. */
  public String address() {
    return address;
  }

  /** The namespace that such a client must use. Empty means the daemon's default. */
  public String namespace() {
    return namespace;
  }

  /** The same client on each call, which is also the one that {@link HoldfastExtension} injects. */
  public synchronized HoldfastClient client() {
    if (client == null) {
      client = newClient();
    }
    return client;
  }

  /** Another client, as a second process would have. All clients are closed with the server. */
  public HoldfastClient newClient() {
    return newClient(builder -> { });
  }

  /** As {@link #newClient()}, with further settings. The server sets the address and the namespace. */
  public synchronized HoldfastClient newClient(Consumer<ClientBuilder> settings) {
    ensureOpen();
    ClientBuilder builder = InternalTestAccess.builder();
    settings.accept(builder);
    HoldfastClient created = builder.addresses(address).namespace(namespace).build();
    clients.add(created);
    return created;
  }

  /**
   * Makes the key busy until the result or the server is closed.
   *
   * @throws LockBusyException if the key is held already
   */
  public HeldLock hold(String key) {
    LockOptions options = LockOptions.defaults().withoutReentry().withMaxHold(Duration.ZERO).withNote("TestServer");
    return rival().tryAcquire(key, options)
        .orElseThrow(() -> new LockBusyException("lock '" + key + "' is held already", false));
  }

  /**
   * Takes the key from all its holders, whose locks are lost as FORCED, and frees it. On return, the locks of this
   * server's clients report the loss. Other clients are notified shortly afterwards.
   *
   * @throws IllegalStateException if nobody holds the key
   */
  public void lose(String key) {
    HoldfastClient admin = rival();
    // Before the release, because a waiter may hold the key as soon as it is free.
    CompletableFuture<Void> ended = InternalTestAccess.whenEnded(clients(), key);
    try {
      if (!InternalTestAccess.forceRelease(admin, key, TIMEOUT)) {
        throw new IllegalStateException("nobody holds '" + key + "'");
      }
      ended.get(TIMEOUT.toNanos(), TimeUnit.NANOSECONDS);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new IllegalStateException("interrupted while taking '" + key + "' from its holder", e);
    } catch (ExecutionException | TimeoutException e) {
      throw new IllegalStateException("the holder of '" + key + "' was not notified", e);
    }
  }

  /** Closes the clients, stops the daemon and removes its files. Further calls do nothing. */
  @Override
  public void close() {
    synchronized (this) {
      if (closed) {
        return;
      }
      closed = true;
    }
    try (daemon) {
      clients().forEach(HoldfastClient::close);
    }
  }

  private synchronized List<HoldfastClient> clients() {
    return List.copyOf(clients);
  }

  private synchronized HoldfastClient rival() {
    ensureOpen();
    if (rival == null) {
      rival = newClient(builder -> builder.name("TestServer"));
    }
    return rival;
  }

  private void ensureOpen() {
    if (closed) {
      throw new IllegalStateException("the test server is closed");
    }
  }

  /** Configures a {@link TestServer}. It can start any number of them. */
  public static final class Builder {
    private final List<String> flags = new ArrayList<>();
    private String address;
    private Path binary;

    private Builder() {}

    /** Uses a running daemon, with a fresh namespace. It must need neither TLS nor a token. */
    public Builder address(String address) {
      this.address = address;
      return this;
    }

    /** Starts the holdfastd at this path. */
    public Builder binary(Path binary) {
      this.binary = binary;
      return this;
    }

    /** Adds flags for the daemon. They have no effect on one that is already running. */
    public Builder flags(String... flags) {
      this.flags.addAll(List.of(flags));
      return this;
    }

    /**
     * Returns when the daemon is serving.
     *
     * @throws UncheckedIOException if there is no holdfastd, or with its standard error if it does not start
     */
    public TestServer start() {
      if (address != null && binary != null) {
        throw new IllegalArgumentException("address and binary exclude each other");
      }
      if (binary != null) {
        return spawn(binary.toAbsolutePath().toString());
      }
      return Optional.ofNullable(address)
          .or(() -> variable("HOLDFAST_TEST_ADDRESS"))
          .map(running -> new TestServer(running, "test-" + UUID.randomUUID(), null))
          .orElseGet(() -> spawn(variable("HOLDFAST_TEST_BINARY").orElse("holdfastd")));
    }

    private TestServer spawn(String program) {
      try {
        DaemonProcess daemon = DaemonProcess.start(program, flags, TIMEOUT);
        return new TestServer(daemon.address(), "", daemon);
      } catch (IOException e) {
        throw new UncheckedIOException(e.getMessage(), e);
      }
    }

    private static Optional<String> variable(String name) {
      return Optional.ofNullable(System.getenv(name)).filter(value -> !value.isEmpty());
    }
  }
}
