// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.channels.ServerSocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class HostNameTest extends DaemonTestBase {
  /** Each new client begins at the name's first address. */
  static class Program {
    public static void main(String[] args) throws InterruptedException {
      ClientBuilder builder = HoldfastClient.builder().addresses(args[0]);
      assertFalse(builder.build().inspect("k").locked());
      assertTrue(builder.build().observe("k").next().isEmpty());
      assertTrue(builder.build().tryAcquire("k").isPresent());
    }
  }

  @Test
  void aNameMayHaveAnUnderscore(@TempDir Path folder) throws Exception {
    Path hosts = Files.writeString(folder.resolve("hosts"), "127.0.0.1 lock_daemon\n");
    var listener = ServerSocketChannel.open().bind(new InetSocketAddress("127.0.0.1", 0));
    try (Relay relay = new Relay(listener, "lock_daemon:" + listener.socket().getLocalPort(), daemon.address())) {
      ChildJvm.run(folder, "-Djdk.net.hosts.file=" + hosts, Program.class.getName(), relay.address);
    }
  }

  @Test
  void aFailureToConnectKeepsItsCause(@TempDir Path folder) {
    ClientBuilder builder = HoldfastClient.builder().addresses("unix://" + folder.resolve("absent"));
    try (HoldfastClient lonely = builder.connectTimeout(Duration.ofSeconds(2)).build()) {
      assertInstanceOf(IOException.class,
          assertThrows(UnavailableException.class, () -> lonely.acquire("k")).getCause());
      assertInstanceOf(IOException.class,
          assertThrows(UnavailableException.class, () -> lonely.inspect("k")).getCause());
    }
  }

  @Test
  void callsObserversAndSessionsLeaveAFrozenAddress(@TempDir Path folder) throws Exception {
    Path hosts = Files.writeString(folder.resolve("hosts"), "127.0.0.2 locks.test\n127.0.0.3 locks.test\n");
    try (var frozen = ServerSocketChannel.open().bind(new InetSocketAddress("127.0.0.2", 0))) {
      int port = frozen.socket().getLocalPort();
      var healthy = ServerSocketChannel.open().bind(new InetSocketAddress("127.0.0.3", port));
      try (Relay relay = new Relay(healthy, "locks.test:" + port, daemon.address())) {
        ChildJvm.run(folder, "-Djdk.net.hosts.file=" + hosts, Program.class.getName(), relay.address);
      }
    }
  }
}
