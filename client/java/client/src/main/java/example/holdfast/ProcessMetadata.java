// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import io.grpc.Metadata;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;

/** Tells the daemon this process's host and id, by which operators find a holder. */
final class ProcessMetadata {
  private static final Metadata.Key<String> HOST =
      Metadata.Key.of("holdfast-client-host", Metadata.ASCII_STRING_MARSHALLER);
  private static final Metadata.Key<String> PID =
      Metadata.Key.of("holdfast-client-pid", Metadata.ASCII_STRING_MARSHALLER);
  private static final Metadata.Key<String> NAME =
      Metadata.Key.of("holdfast-client-name", Metadata.ASCII_STRING_MARSHALLER);
  private static final String HOST_NAME = hostName();

  private ProcessMetadata() {}

  static Metadata create() {
    Metadata headers = new Metadata();
    headers.put(PID, Long.toString(ProcessHandle.current().pid()));
    if (HOST_NAME.matches("[!-~]+")) {
      headers.put(HOST, HOST_NAME);
    }
    return headers;
  }

  /** Names the holder of a sessionless lock. */
  static void addName(Metadata headers, String name) {
    if (name.matches("[ -~]+")) {
      headers.put(NAME, name);
    }
  }

  // InetAddress.getLocalHost() asks DNS, which can take seconds.
  private static String hostName() {
    try {
      return Files.readAllLines(Path.of("/proc/sys/kernel/hostname")).stream().findFirst().orElse("");
    } catch (IOException e) {
      return System.getenv().getOrDefault("HOSTNAME", System.getenv().getOrDefault("COMPUTERNAME", ""));
    }
  }
}
