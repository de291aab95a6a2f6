// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Session.ClientProcess;
import io.grpc.Metadata;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;

/** Describes this process to the daemon, so that operators can find a holder and the daemon can see it end. */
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

  /** What a daemon needs to recognize a direct connection. Empty without Linux's /proc. */
  static Optional<ClientProcess> connectedTo(Endpoint endpoint) {
    try {
      ClientProcess.Builder process = ClientProcess.newBuilder()
          .setBootId(String.join("", Files.readAllLines(Path.of("/proc/sys/kernel/random/boot_id"))))
          .setPidNamespace((long) Files.getAttribute(Path.of("/proc/self/ns/pid"), "unix:ino"))
          .setPid((int) ProcessHandle.current().pid())
          .setPort(endpoint.port);
      if (endpoint.isUnix()) {
        Map<String, Object> socket = Files.readAttributes(endpoint.socket(), "unix:dev,ino");
        process.setSocketDevice((long) socket.get("dev")).setSocketInode((long) socket.get("ino"));
      }
      return Optional.of(process.build());
    } catch (IOException | UnsupportedOperationException e) {
      return Optional.empty();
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
