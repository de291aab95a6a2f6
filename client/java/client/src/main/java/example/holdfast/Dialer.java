// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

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
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Supplier;

/** Owns the client's I/O thread and connects to the daemons, staying with one until it fails. Thread-safe. */
final class Dialer {
  private static final int MAX_RESPONSE_BYTES = 64 << 20;

  final Settings settings;
  @SuppressWarnings("deprecation") // its replacement is missing from the Netty of older gRPC versions
  private final EventLoopGroup loop = new NioEventLoopGroup(1, new DefaultThreadFactory("holdfast-io", true));
  private final List<Endpoint> endpoints;
  private final AtomicInteger current = new AtomicInteger();
  private volatile boolean everConnected;

  Dialer(Settings settings) {
    this.settings = settings;
    Log.init();
    try {
      endpoints = settings.addresses().stream().map(Endpoint::new).toList();
      settings.credentials().headers();
      // Validates the settings, and loads gRPC before any timeout runs. An unused channel does not connect.
      endpoints.forEach(endpoint -> channel(endpoint, endpoint.new Route(settings.executor())).shutdownNow());
    } catch (RuntimeException e) {
      close();
      throw e;
    }
  }

  /** A new connection each time, so that a load balancer can pick another daemon. */
  final class Connection {
    final Endpoint endpoint;
    final String address;
    private final Endpoint.Route route;
    private final ManagedChannel channel;

    private Connection(Endpoint endpoint, Endpoint.Route route) {
      this.endpoint = endpoint;
      this.route = route;
      address = endpoint.address;
      channel = reread(() -> channel(endpoint, route));
    }

    /** A new connection to the same peer. */
    Connection redial() {
      return new Connection(endpoint, route);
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

    void whenStateChanges(ConnectivityState from, Runnable callback) {
      channel.notifyWhenStateChanged(from, callback);
    }

    void responded() {
      everConnected = true;
    }

    void close() {
      channel.shutdownNow();
    }

    void fail() {
      close();
      skip();
    }

    /** Like {@link #close}, but lets the calls in progress finish. */
    void closeWhenIdle() {
      channel.shutdown();
    }

    /** Sends later connections to the next address. */
    void skip() {
      if (route.skip()) {
        int index = endpoints.indexOf(endpoint);
        current.compareAndSet(index, (index + 1) % endpoints.size());
      }
    }
  }

  Connection connect() {
    Endpoint endpoint = endpoints.get(current.get());
    return new Connection(endpoint, endpoint.new Route(settings.executor()));
  }

  /** Each known address of a host name counts. */
  int addressCount() {
    return endpoints.stream().mapToInt(Endpoint::peerCount).sum();
  }

  /** Leaves time for the other addresses if one is silent. */
  long attemptTimeout() {
    long total = settings.connectTimeout();
    return Math.max(total / addressCount(), Math.min(total, TimeUnit.SECONDS.toNanos(1)));
  }

  /** Short for a client that has never connected, whose address is probably wrong. */
  long retryPeriod(long wait) {
    return Math.max(everConnected ? wait : 0, settings.connectTimeout());
  }

  /** Adds what to do if no daemon has ever responded. */
  UnavailableException explain(UnavailableException failure) {
    return everConnected ? failure : new UnavailableException(failure.getMessage()
        + ". No daemon was reached at " + String.join(", ", settings.addresses())
        + ". Start one with `holdfastd`, or set HOLDFAST_ADDRESS.");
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
    loop.shutdownGracefully(100, 1000, TimeUnit.MILLISECONDS);
  }

  /** The credentials were valid at first, so their files may be in the middle of a rotation. */
  private static <T> T reread(Supplier<T> read) {
    try {
      return read.get();
    } catch (InvalidArgumentException e) {
      throw new UnavailableException(e.getMessage());
    }
  }

  private ManagedChannel channel(Endpoint endpoint, Endpoint.Route route) {
    try {
      return (endpoint.isUnix() ? unix(endpoint) : tcp(endpoint, route))
          .eventLoopGroup(loop)
          .directExecutor()
          .disableRetry()
          .proxyDetector(target -> null)
          // A fixed window turns off gRPC's bandwidth probes, which add a ping to most round trips.
          .flowControlWindow(NettyChannelBuilder.DEFAULT_FLOW_CONTROL_WINDOW)
          .maxInboundMessageSize(MAX_RESPONSE_BYTES)
          .build();
    } catch (IOException | IllegalArgumentException e) {
      throw new InvalidArgumentException("cannot set up a connection to " + endpoint.address + ": " + e.getMessage());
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
  private NettyChannelBuilder tcp(Endpoint endpoint, Endpoint.Route route) throws IOException {
    Credentials credentials = settings.credentials();
    String authority = Objects.requireNonNullElse(credentials.serverName(), endpoint.address);
    return NettyChannelBuilder.forAddress(endpoint.host, endpoint.port, credentials.transport(endpoint.host))
        .channelType(NioSocketChannel.class)
        .nameResolverFactory(route)
        .overrideAuthority(authority.replaceFirst("\\.(:\\d+)?$", "$1")); // TLS names have no trailing dot
  }
}
