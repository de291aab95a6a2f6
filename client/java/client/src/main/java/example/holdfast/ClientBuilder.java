// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import io.grpc.netty.shaded.io.netty.util.concurrent.DefaultThreadFactory;
import java.io.FileInputStream;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.function.Function;

/** Configures a {@link HoldfastClient}. What is not set takes the environment variable or default shown. */
public final class ClientBuilder {
  private static final Executor CALLBACKS =
      Executors.newCachedThreadPool(new DefaultThreadFactory("holdfast-callback", true));

  private List<String> addresses;
  private String namespace;
  private String name = "java " + ProcessHandle.current().pid();
  private Duration ttl = Duration.ofNanos(Settings.DEFAULT_TTL);
  private Duration reconnectGrace; // null if unset
  private boolean releaseOnDisconnect;
  private Duration connectTimeout = Duration.ofSeconds(5);
  private boolean backgroundRelease;
  private Duration maxHold; // null if unset
  private CredentialSource tlsCa;
  private CredentialSource tlsCert;
  private CredentialSource tlsKey;
  private String tlsServerName;
  private String token;
  private CredentialSource tokenFile;

  ClientBuilder(Map<String, String> environment) {
    Function<String, Optional<String>> env =
        suffix -> Optional.ofNullable(environment.get("HOLDFAST_" + suffix)).filter(value -> !value.isEmpty());
    addresses = List.of(env.apply("ADDRESS").orElse("127.0.0.1:7420").split(","));
    namespace = env.apply("NAMESPACE").orElse("");
    tlsCa = env.apply("TLS_CA").map(Path::of).map(ClientBuilder::file).orElse(null);
    tlsCert = env.apply("TLS_CERT").map(Path::of).map(ClientBuilder::file).orElse(null);
    tlsKey = env.apply("TLS_KEY").map(Path::of).map(ClientBuilder::file).orElse(null);
    tlsServerName = env.apply("TLS_SERVER_NAME").orElse(null);
    token = env.apply("AUTH_TOKEN").orElse(null);
    tokenFile = env.apply("AUTH_TOKEN_FILE").map(Path::of).map(ClientBuilder::file).orElse(null);
  }

  /** Daemons on one store as HOST:PORT or unix:///path. HOLDFAST_ADDRESS (comma-separated), or 127.0.0.1:7420. */
  public ClientBuilder addresses(String... addresses) {
    this.addresses = List.of(addresses);
    return this;
  }

  /** The namespace of the client's keys. HOLDFAST_NAMESPACE, or the daemon's default. */
  public ClientBuilder namespace(String namespace) {
    this.namespace = namespace;
    return this;
  }

  /** The name that {@code holdfast sessions} shows. */
  public ClientBuilder name(String name) {
    this.name = name;
    return this;
  }

  /**
   * How long the daemon keeps the locks of a silent client. The default is 10 s. With zero and a direct connection, a
   * stalled process keeps its keys until their max hold. Zero cannot be combined with {@link #reconnectGrace}.
   */
  public ClientBuilder ttl(Duration ttl) {
    this.ttl = ttl;
    return this;
  }

  /**
   * Lets locks survive a broken connection for this long, if that is more than the TTL. They also stay held for as long
   * if the process is killed, even on a direct connection. Zero means {@link #releaseOnDisconnect}.
   */
  public ClientBuilder reconnectGrace(Duration reconnectGrace) {
    this.reconnectGrace = Objects.requireNonNull(reconnectGrace, "reconnectGrace");
    return this;
  }

  /**
   * Makes a broken connection release the locks at once, so that the keys of a killed remote client do not wait for
   * its TTL. The next holder can then start before this one has noticed the loss. It is off by default, and cannot be
   * combined with {@link #reconnectGrace}.
   */
  public ClientBuilder releaseOnDisconnect(boolean releaseOnDisconnect) {
    this.releaseOnDisconnect = releaseOnDisconnect;
    return this;
  }

  /**
   * How long to try to reach a daemon. Once the client has connected, an acquire keeps trying for its whole wait if
   * that is longer. The default is 5 s.
   */
  public ClientBuilder connectTimeout(Duration connectTimeout) {
    this.connectTimeout = connectTimeout;
    return this;
  }

  /**
   * Makes a release return without waiting for the daemon. It still reports a known loss, and this client's later calls
   * find the key free. Another process can find it busy for one more round trip. Closing the client waits for such
   * releases, and so does a shutdown hook. It is off by default.
   */
  public ClientBuilder backgroundRelease(boolean backgroundRelease) {
    this.backgroundRelease = backgroundRelease;
    return this;
  }

  /** The default of {@link LockOptions#withMaxHold}. Zero means no limit. The default is the daemon's, 3 minutes. */
  public ClientBuilder maxHold(Duration maxHold) {
    this.maxHold = Objects.requireNonNull(maxHold, "maxHold");
    return this;
  }

  /** A PEM file that enables TLS for TCP addresses and verifies the daemon. HOLDFAST_TLS_CA. */
  public ClientBuilder tlsCa(Path ca) {
    return tlsCaFrom(file(ca));
  }

  /** As {@link #tlsCa}, from another source, such as the class path. */
  public ClientBuilder tlsCaFrom(CredentialSource ca) {
    tlsCa = ca;
    return this;
  }

  /** PEM files for mutual TLS, with the key in PKCS #8. HOLDFAST_TLS_CERT and HOLDFAST_TLS_KEY. */
  public ClientBuilder tlsIdentity(Path cert, Path key) {
    return tlsIdentityFrom(file(cert), file(key));
  }

  /** As {@link #tlsIdentity}, from other sources. */
  public ClientBuilder tlsIdentityFrom(CredentialSource cert, CredentialSource key) {
    tlsCert = cert;
    tlsKey = key;
    return this;
  }

  /** The name in the daemon's certificate. HOLDFAST_TLS_SERVER_NAME, or the host. */
  public ClientBuilder tlsServerName(String serverName) {
    tlsServerName = serverName;
    return this;
  }

  /** A bearer token. It requires TLS, loopback or a Unix socket. HOLDFAST_AUTH_TOKEN. */
  public ClientBuilder token(String token) {
    this.token = token;
    tokenFile = null;
    return this;
  }

  /** A file with a bearer token, read for each call. HOLDFAST_AUTH_TOKEN_FILE. */
  public ClientBuilder tokenFile(Path tokenFile) {
    return tokenFrom(file(tokenFile));
  }

  /** As {@link #tokenFile}, from another source. */
  public ClientBuilder tokenFrom(CredentialSource source) {
    tokenFile = source;
    return this;
  }

  /**
   * Creates the client, which connects on first use.
   *
   * @throws InvalidArgumentException if a setting or a file is invalid
   */
  public HoldfastClient build() {
    if (addresses.isEmpty() || connectTimeout.isZero()) {
      throw new InvalidArgumentException("a client needs an address and a positive connect timeout");
    }
    if (!namespace.matches("[a-z0-9._-]*")) {
      throw new InvalidArgumentException("namespace may only contain a-z, 0-9, '.', '_' and '-'");
    }
    long grace = reconnectGrace == null ? 0 : Wire.checkGrace(reconnectGrace);
    if (grace > 0 && (releaseOnDisconnect || ttl.isZero())) {
      throw new InvalidArgumentException("a reconnect grace cannot be combined with "
          + (releaseOnDisconnect ? "release on disconnect" : "a ttl of zero"));
    }
    BackgroundReleases releases = new BackgroundReleases();
    HoldfastClient client = new HoldfastClient(new Settings(
        addresses.stream().map(String::strip).toList(),
        Wire.checkText("namespace", namespace, 64),
        Wire.checkText("name", name, 128),
        Wire.checkSessionTime("ttl", ttl),
        grace,
        releaseOnDisconnect || Duration.ZERO.equals(reconnectGrace),
        Wire.checkDuration("connect timeout", connectTimeout),
        maxHold == null ? LockOptions.defaults() : LockOptions.defaults().withMaxHold(maxHold),
        new Credentials(tlsCa, tlsCert, tlsKey, tlsServerName, token, tokenFile),
        CALLBACKS,
        releases,
        new Warnings()));
    if (backgroundRelease) {
      releases.enable();
    }
    return client;
  }

  private static CredentialSource file(Path path) {
    return path == null ? null : () -> new FileInputStream(path.toFile());
  }
}
