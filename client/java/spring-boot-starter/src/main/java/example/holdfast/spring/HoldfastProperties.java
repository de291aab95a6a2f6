// SPDX-License-Identifier: Apache-2.0

package example.holdfast.spring;

import example.holdfast.ClientBuilder;
import example.holdfast.InvalidArgumentException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.util.StringUtils;

/**
 * The {@code holdfast.*} properties. Spring maps the library's environment variables to the same names.
 *
 * @param enabled Whether to configure Holdfast.
 * @param address Daemons on one store, as HOST:PORT or unix:///path. The default is 127.0.0.1:7420.
 * @param namespace Namespace of the keys. The default is the daemon's.
 * @param name Name of the client in "holdfast sessions". The default is spring.application.name.
 * @param ttl How long the daemon keeps the locks of a silent client.
 * @param reconnectGrace How long locks survive a broken connection, and also a killed process.
 * @param connectTimeout How long to try to reach a daemon.
 * @param backgroundRelease Whether a release returns without waiting for the daemon.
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
    @DefaultValue Registry lockRegistry) {

  /**
   * PEM files, which are read for each connection.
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
   * @param tokenFile File with a bearer token, read for each call. It overrides the token.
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
      boolean inRange = maxHold != null
          && maxHold.compareTo(Duration.ofMillis(100)) >= 0
          && maxHold.compareTo(Duration.ofDays(365)) <= 0;
      if (!inRange && !Duration.ZERO.equals(maxHold)) {
        throw new InvalidArgumentException("holdfast.lock-registry.max-hold must be zero, or from 100 ms to 365 days");
      }
    }
  }

  void applyTo(ClientBuilder builder) {
    if (!address.isEmpty()) {
      builder.addresses(address.toArray(String[]::new));
    }
    text(namespace).ifPresent(builder::namespace);
    text(name).ifPresent(builder::name);
    builder.ttl(ttl).reconnectGrace(reconnectGrace).connectTimeout(connectTimeout).backgroundRelease(backgroundRelease);
    path(tls.ca()).ifPresent(builder::tlsCa);
    if (text(tls.cert()).or(() -> text(tls.key())).isPresent()) {
      builder.tlsIdentity(path(tls.cert()).orElse(null), path(tls.key()).orElse(null));
    }
    text(tls.serverName()).ifPresent(builder::tlsServerName);
    text(auth.token()).ifPresent(builder::token);
    path(auth.tokenFile()).ifPresent(builder::tokenFile);
  }

  private static Optional<String> text(String value) {
    return Optional.ofNullable(value).filter(StringUtils::hasText);
  }

  private static Optional<Path> path(String value) {
    return text(value).map(Path::of);
  }
}
