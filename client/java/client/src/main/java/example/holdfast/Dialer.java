// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import example.holdfast.Candidates.Candidate;
import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.ConnectivityState;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.netty.shaded.io.grpc.netty.NettyChannelBuilder;
import io.grpc.netty.shaded.io.netty.channel.ChannelOption;
import io.grpc.netty.shaded.io.netty.channel.EventLoopGroup;
import io.grpc.netty.shaded.io.netty.channel.nio.NioEventLoopGroup;
import io.grpc.netty.shaded.io.netty.channel.socket.nio.NioDomainSocketChannel;
import io.grpc.netty.shaded.io.netty.channel.socket.nio.NioSocketChannel;
import io.grpc.netty.shaded.io.netty.util.concurrent.DefaultThreadFactory;
import java.io.IOException;
import java.net.UnixDomainSocketAddress;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.function.LongSupplier;
import java.util.function.Supplier;

/** Owns the client's I/O thread and connects to the daemons. Thread-safe. */
final class Dialer {
  private static final int MAX_RESPONSE_BYTES = 64 << 20;

  final Settings settings;
  final Candidates candidates;
  final RunningClock clock = new RunningClock(System::nanoTime);
  @SuppressWarnings("deprecation") // its replacement is missing from the Netty of older gRPC versions
  private final EventLoopGroup loop = new NioEventLoopGroup(1, new DefaultThreadFactory("holdfast-io", true));
  private volatile boolean everConnected;

  Dialer(Settings settings) {
    this.settings = settings;
    Log.init();
    try {
      List<Endpoint> endpoints = settings.addresses().stream().map(Endpoint::new).toList();
      candidates = new Candidates(endpoints);
      settings.credentials().headers();
      // Validates the settings, and loads gRPC before any timeout runs. An unused channel does not connect.
      endpoints.forEach(endpoint -> channel(new Candidate(endpoint, 0)).shutdownNow());
      loop.scheduleWithFixedDelay(clock::beat, 0, RunningClock.BEAT_INTERVAL, TimeUnit.NANOSECONDS);
    } catch (RuntimeException e) {
      close();
      throw e;
    }
  }

  /** A new connection each time, so that a load balancer can pick another daemon. */
  final class Connection {
    final Candidate candidate;
    final String address;
    final RunningClock clock = Dialer.this.clock;
    private final ManagedChannel channel;

    private Connection(Candidate candidate) {
      this.candidate = candidate;
      address = candidate.endpoint().address;
      channel = reread(() -> channel(candidate));
    }

    <Q, R> ClientCall<Q, R> start(MethodDescriptor<Q, R> method, Q first, ClientCall.Listener<R> listener) {
      Metadata headers = reread(settings.credentials()::headers);
      ProcessMetadata.addName(headers, settings.name());
      ClientCall<Q, R> call = channel.newCall(method, CallOptions.DEFAULT.withExecutor(Dialer.this::execute));
      call.start(listener, headers);
      call.sendMessage(first);
      call.request(2);
      return call;
    }

    /** Starts to connect if the connection is idle. */
    ConnectivityState state() {
      return channel.getState(true);
    }

    boolean isReady() {
      return channel.getState(false) == ConnectivityState.READY;
    }

    void whenStateChanges(ConnectivityState from, Runnable callback) {
      channel.notifyWhenStateChanged(from, callback);
    }

    void responded() {
      everConnected = true;
    }

    void close() {
      channel.shutdownNow();
    }

    /** Like {@link #close}, but lets the calls in progress finish. */
    void closeWhenIdle() {
      channel.shutdown();
    }
  }

  Connection connect() {
    return connect(candidates.preferred());
  }

  Connection connect(Candidate candidate) {
    return new Connection(candidate);
  }

  /** Leaves time for the other addresses if one is silent. */
  long attemptTimeout() {
    long total = settings.connectTimeout();
    return Math.max(total / candidates.count(), Math.min(total, TimeUnit.SECONDS.toNanos(1)));
  }

  /**
   * Returns the time that is left to retry an operation that begins now: its wait or the connect timeout, whichever
   * ends later. The wait does not count for a client that has never connected, whose address is probably wrong.
   */
  LongSupplier retryPeriod(long wait) {
    long waitEnd = System.nanoTime() + wait;
    long connectEnd = clock.now() + settings.connectTimeout();
    return () -> Math.max(everConnected ? waitEnd - System.nanoTime() : 0, connectEnd - clock.now());
  }

  /** Adds what to do if no daemon has ever responded. */
  HoldfastException explain(UnavailableException failure) {
    return everConnected ? failure : new UnavailableException(failure.getMessage()
        + ". No daemon was reached at " + String.join(", ", settings.addresses())
        + ". Start one with `holdfastd`, or set HOLDFAST_ADDRESS.").causedBy(failure.getCause());
  }

  /** A pause of up to a second, with jitter. */
  static long backoff(int attempt) {
    long half = TimeUnit.MILLISECONDS.toNanos(Math.min(25 << Math.min(attempt, 5), 500));
    return half + ThreadLocalRandom.current().nextLong(half);
  }

  void execute(Runnable task) {
    try {
      loop.execute(task);
    } catch (RejectedExecutionException e) {
      // The client is closed, and has failed everything that waited.
    }
  }

  Future<?> schedule(Runnable task, long delay) {
    try {
      return loop.schedule(task, delay, TimeUnit.NANOSECONDS);
    } catch (RejectedExecutionException e) {
      return CompletableFuture.failedFuture(e);
    }
  }

  void close() {
    clock.detach();
    loop.shutdownGracefully(100, 1000, TimeUnit.MILLISECONDS);
  }

  /** The credentials were valid at first, so their files may be in the middle of a rotation. */
  private static <T> T reread(Supplier<T> read) {
    try {
      return read.get();
    } catch (InvalidArgumentException e) {
      throw new UnavailableException(e.getMessage()).causedBy(e.getCause());
    }
  }

  private ManagedChannel channel(Candidate candidate) {
    Endpoint endpoint = candidate.endpoint();
    try {
      return (endpoint.isUnix() ? unix(endpoint) : tcp(endpoint, candidate.peer()))
          .eventLoopGroup(loop)
          .directExecutor()
          .disableRetry()
          .proxyDetector(target -> null)
          // A fixed window turns off gRPC's bandwidth probes, which add a ping to most round trips.
          .flowControlWindow(NettyChannelBuilder.DEFAULT_FLOW_CONTROL_WINDOW)
          .maxInboundMessageSize(MAX_RESPONSE_BYTES)
          .build();
    } catch (IOException | IllegalArgumentException e) {
      throw new InvalidArgumentException("cannot set up a connection to " + endpoint.address + ": " + e.getMessage())
          .causedBy(e);
    }
  }

  private static NettyChannelBuilder unix(Endpoint endpoint) {
    return NettyChannelBuilder.forAddress(UnixDomainSocketAddress.of(endpoint.socket()))
        .usePlaintext()
        .channelType(NioDomainSocketChannel.class, UnixDomainSocketAddress.class)
        .withOption(ChannelOption.SO_KEEPALIVE, null)
        .overrideAuthority("localhost");
  }

  @SuppressWarnings("deprecation") // the replacement of nameResolverFactory is a process-wide registry
  private NettyChannelBuilder tcp(Endpoint endpoint, int peer) throws IOException {
    Credentials credentials = settings.credentials();
    String authority = Objects.requireNonNullElse(credentials.serverName(), endpoint.address);
    // The route knows the host. In the target, gRPC would reject a name with an underscore.
    return NettyChannelBuilder.forTarget("dns:///daemon", credentials.transport(endpoint.host))
        .channelType(NioSocketChannel.class)
        .nameResolverFactory(endpoint.new Route(settings.executor(), peer))
        .overrideAuthority(authority.replaceFirst("\\.(:\\d+)?$", "$1")); // TLS names have no trailing dot
  }
}
