// SPDX-License-Identifier: Apache-2.0

package example.holdfast.spring;

import example.holdfast.ClientBuilder;
import example.holdfast.CredentialSource;
import example.holdfast.InvalidArgumentException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.ConstructorBinding;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.core.env.Environment;
import org.springframework.core.io.FileSystemResource;
import org.springframework.core.io.Resource;
import org.springframework.core.io.ResourceLoader;
import org.springframework.util.StringUtils;

/**
 * The {@code holdfast.*} properties. Spring maps the library's environment variables to the same names.
 *
 * @param enabled Whether to configure Holdfast.
 * @param address Daemons on one store, as HOST:PORT or unix:///path. The default is 127.0.0.1:7420.
 * @param namespace Namespace of the keys. The default is the daemon's.
 * @param name Name of the client in "holdfast sessions". The default is spring.application.name.
 * @param ttl How long the daemon keeps the locks of a silent client. Zero means no limit.
 * @param reconnectGrace How long locks outlast a break or a killed process. Setting zero means release-on-disconnect.
 * @param connectTimeout How long to try to reach a daemon.
 * @param backgroundRelease Whether a release returns without waiting for the daemon.
 * @param releaseOnDisconnect Whether a broken connection releases the locks at once.
 * @param maxHold Time after which a lock that sets none is lost. Zero means never. The default is the daemon's.
 */
@ConfigurationProperties(prefix = "holdfast", ignoreUnknownFields = false)
public record HoldfastProperties(
    @DefaultValue("true") boolean enabled,
    @DefaultValue List<String> address,
    String namespace,
    String name,
    @DefaultValue("10s") Duration ttl,
    @DefaultValue("0s") Duration reconnectGrace,
    @DefaultValue("5s") Duration connectTimeout,
    @DefaultValue("false") boolean backgroundRelease,
    @DefaultValue Tls tls,
    @DefaultValue Auth auth,
    @DefaultValue Registry lockRegistry,
    @DefaultValue("false") boolean releaseOnDisconnect,
    Duration maxHold) {

  /** Checks here what the client would reject without naming the property. */
  @ConstructorBinding
  public HoldfastProperties {
    checkSessionTime("holdfast.ttl", ttl);
    checkSessionTime("holdfast.reconnect-grace", reconnectGrace);
    if (!reconnectGrace.isZero() && (releaseOnDisconnect || ttl.isZero())) {
      throw new InvalidArgumentException("holdfast.reconnect-grace cannot be combined with "
          + (releaseOnDisconnect ? "holdfast.release-on-disconnect" : "a holdfast.ttl of zero"));
    }
    if (connectTimeout.compareTo(Duration.ZERO) <= 0) {
      throw new InvalidArgumentException("holdfast.connect-timeout must be positive");
    }
    if (maxHold != null) {
      checkMaxHold("holdfast.max-hold", maxHold);
    }
  }

  /** Without {@code maxHold}. */
  public HoldfastProperties(boolean enabled, List<String> address, String namespace, String name, Duration ttl,
      Duration reconnectGrace, Duration connectTimeout, boolean backgroundRelease, Tls tls, Auth auth,
      Registry lockRegistry, boolean releaseOnDisconnect) {
    this(enabled, address, namespace, name, ttl, reconnectGrace, connectTimeout, backgroundRelease, tls, auth,
        lockRegistry, releaseOnDisconnect, null);
  }

  /** Without {@code releaseOnDisconnect}. */
  public HoldfastProperties(boolean enabled, List<String> address, String namespace, String name, Duration ttl,
      Duration reconnectGrace, Duration connectTimeout, boolean backgroundRelease, Tls tls, Auth auth,
      Registry lockRegistry) {
    this(enabled, address, namespace, name, ttl, reconnectGrace, connectTimeout, backgroundRelease, tls, auth,
        lockRegistry, false);
  }

  /**
   * PEM files, which are read for each connection. Each is a path, or a classpath: or file: location.
   *
   * @param ca CA bundle that enables TLS and verifies the daemon.
   * @param cert Client certificate for mutual TLS.
   * @param key Private key of the client certificate, in PKCS #8.
   * @param serverName Name in the daemon's certificate. The default is the host.
   */
  public record Tls(String ca, String cert, String key, String serverName) {}

  /**
   * Not {@code holdfast.token}: Spring would bind that to HOLDFAST_TOKEN, the fencing token of {@code holdfast run}.
   *
   * @param token Bearer token.
   * @param tokenFile Path or location of a file with a bearer token, read for each call. It overrides the token.
   */
  public record Auth(String token, String tokenFile) {
    @Override
    public String toString() {
      return "Auth[redacted]";
    }
  }

  /**
   * The settings of {@link HoldfastLockRegistry}.
   *
   * @param prefix Prefix of the registry's keys.
   * @param maxHold Time after which a lock is lost despite renewals. Zero means never.
   * @param reconnectGrace How long the registry's locks survive a broken connection, and also a killed process.
   */
  public record Registry(
      @DefaultValue("") String prefix,
      @DefaultValue("0s") Duration maxHold,
      @DefaultValue("30s") Duration reconnectGrace) {
    private static final int MAX_KEY_BYTES = 512;

    /** Rejects at the start what would fail every lock. */
    public Registry {
      if (prefix.getBytes(StandardCharsets.UTF_8).length >= MAX_KEY_BYTES) {
        throw new InvalidArgumentException("holdfast.lock-registry.prefix must be shorter than a key's 512 bytes");
      }
      checkMaxHold("holdfast.lock-registry.max-hold", maxHold);
      checkSessionTime("holdfast.lock-registry.reconnect-grace", reconnectGrace);
    }
  }

  void applyTo(ClientBuilder builder, Environment environment, ResourceLoader resources) {
    if (!address.isEmpty()) {
      builder.addresses(address.toArray(String[]::new));
    }
    text(namespace).ifPresent(builder::namespace);
    text(name).ifPresent(builder::name);
    Optional.ofNullable(maxHold).ifPresent(builder::maxHold);
    builder.ttl(ttl).connectTimeout(connectTimeout);
    builder.backgroundRelease(backgroundRelease).releaseOnDisconnect(releaseOnDisconnect);
    // The record has zero for an unset grace too, which the builder treats differently.
    if (!reconnectGrace.isZero() || Binder.get(environment).bind("holdfast.reconnect-grace", String.class).isBound()) {
      builder.reconnectGrace(reconnectGrace);
    }
    file("tls.ca", tls.ca(), resources).ifPresent(builder::tlsCaFrom);
    if (text(tls.cert()).or(() -> text(tls.key())).isPresent()) {
      builder.tlsIdentityFrom(
          file("tls.cert", tls.cert(), resources).orElse(null), file("tls.key", tls.key(), resources).orElse(null));
    }
    text(tls.serverName()).ifPresent(builder::tlsServerName);
    text(auth.token()).ifPresent(builder::token);
    file("auth.token-file", auth.tokenFile(), resources).ifPresent(builder::tokenFrom);
  }

  private static Optional<String> text(String value) {
    return Optional.ofNullable(value).filter(StringUtils::hasText);
  }

  /** The error leaves out the value, which may be a secret that was given in place of its file. */
  private static Optional<CredentialSource> file(String property, String value, ResourceLoader resources) {
    return text(value).map(location -> {
      // The loader would look for a plain path in the class path or the servlet context.
      boolean prefixed = location.startsWith("classpath:") || location.startsWith("file:");
      Resource resource = prefixed ? resources.getResource(location) : new FileSystemResource(location);
      if (!resource.isReadable()) {
        throw new InvalidArgumentException(
            "holdfast." + property + " must be the path, or the classpath: or file: location, of a readable file");
      }
      return resource::getInputStream;
    });
  }

  private static void checkMaxHold(String property, Duration maxHold) {
    boolean inRange = maxHold != null
        && maxHold.compareTo(Duration.ofMillis(100)) >= 0
        && maxHold.compareTo(Duration.ofDays(365)) <= 0;
    if (!inRange && !Duration.ZERO.equals(maxHold)) {
      throw new InvalidArgumentException(property + " must be zero, or from 100 ms to 365 days");
    }
  }

  private static boolean isSessionTime(Duration time) {
    return time.compareTo(Duration.ofSeconds(2)) >= 0 && time.compareTo(Duration.ofMinutes(10)) <= 0;
  }

  private static void checkSessionTime(String property, Duration time) {
    if (!time.isZero() && !isSessionTime(time)) {
      throw new InvalidArgumentException(property + " must be zero, or from 2 seconds to 10 minutes");
    }
  }
}
