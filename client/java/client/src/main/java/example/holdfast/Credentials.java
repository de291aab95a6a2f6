// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import io.grpc.ChannelCredentials;
import io.grpc.InsecureChannelCredentials;
import io.grpc.Metadata;
import io.grpc.TlsChannelCredentials;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.regex.Pattern;

/** TLS files and a bearer token, each null if unset. Files are read on each use, so they can rotate. */
record Credentials(Path ca, Path cert, Path key, String serverName, String token, Path tokenFile) {
  private static final Metadata.Key<String> AUTHORIZATION =
      Metadata.Key.of("authorization", Metadata.ASCII_STRING_MARSHALLER);
  private static final Pattern LOOPBACK = Pattern.compile("localhost|\\[::1]|127(\\.(25[0-5]|(2[0-4]|1?\\d)?\\d)){3}");

  ChannelCredentials transport(String host) throws IOException {
    if ((cert == null) != (key == null) || (cert != null && ca == null)) {
      throw new InvalidArgumentException("mutual TLS requires a CA, a certificate and a key");
    }
    if (ca != null) {
      TlsChannelCredentials.Builder tls = TlsChannelCredentials.newBuilder().trustManager(ca.toFile());
      return (cert == null ? tls : tls.keyManager(cert.toFile(), key.toFile())).build();
    }
    if ((token != null || tokenFile != null) && !LOOPBACK.matcher(host).matches()) {
      throw new InvalidArgumentException("a bearer token for " + host + " requires TLS");
    }
    return InsecureChannelCredentials.create();
  }

  Metadata headers() {
    String value;
    try {
      value = tokenFile == null ? token : Files.readString(tokenFile);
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
}
