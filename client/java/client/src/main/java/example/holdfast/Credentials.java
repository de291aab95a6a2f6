// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import io.grpc.ChannelCredentials;
import io.grpc.InsecureChannelCredentials;
import io.grpc.Metadata;
import io.grpc.TlsChannelCredentials;
import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;

/** TLS files and a bearer token, each null if unset. Files are read on each use, so they can rotate. */
record Credentials(
    CredentialSource ca,
    CredentialSource cert,
    CredentialSource key,
    String serverName,
    String token,
    CredentialSource tokenFile) {
  private static final Metadata.Key<String> AUTHORIZATION =
      Metadata.Key.of("authorization", Metadata.ASCII_STRING_MARSHALLER);

  ChannelCredentials transport(String host) throws IOException {
    if ((cert == null) != (key == null) || (cert != null && ca == null)) {
      throw new InvalidArgumentException("mutual TLS requires a CA, a certificate and a key");
    }
    if (ca != null) {
      try (InputStream roots = ca.open(); InputStream chain = open(cert); InputStream secret = open(key)) {
        TlsChannelCredentials.Builder tls = TlsChannelCredentials.newBuilder().trustManager(roots);
        return (chain == null ? tls : tls.keyManager(chain, secret)).build();
      }
    }
    if ((token != null || tokenFile != null) && !Endpoint.isLoopback(host)) {
      throw new InvalidArgumentException("a bearer token for " + host + " requires TLS");
    }
    return InsecureChannelCredentials.create();
  }

  Metadata headers() {
    String value;
    try (InputStream file = open(tokenFile)) {
      value = file == null ? token : new String(file.readAllBytes(), StandardCharsets.UTF_8);
    } catch (IOException e) {
      throw new InvalidArgumentException("cannot read the token file: " + e);
    }
    Metadata headers = ProcessMetadata.create();
    if (value != null) {
      if (!value.strip().matches("[!-~]+")) {
        throw new InvalidArgumentException("the bearer token must be one word of printable ASCII");
      }
      headers.put(AUTHORIZATION, "Bearer " + value.strip());
    }
    return headers;
  }

  @Override
  public String toString() {
    return "Credentials[redacted]";
  }

  private static InputStream open(CredentialSource source) throws IOException {
    return source == null ? null : source.open();
  }
}
