// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.io.IOException;
import java.net.SocketAddress;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;

/** A second address of a daemon, which can hold back the responses. To a client that is a frozen daemon. */
final class Relay implements AutoCloseable {
  final String address;
  private final ExecutorService threads = Executors.newCachedThreadPool();
  private final StringBuffer forwarded = new StringBuffer();
  private volatile CompletableFuture<Void> thawed = CompletableFuture.completedFuture(null);

  Relay(Path socket, String daemonAddress) throws IOException {
    this(socket, socketOf(daemonAddress));
  }

  Relay(Path socket, SocketAddress target) throws IOException {
    this(ServerSocketChannel.open(StandardProtocolFamily.UNIX).bind(UnixDomainSocketAddress.of(socket)),
        "unix://" + socket, target);
  }

  Relay(ServerSocketChannel listener, String address, String daemonAddress) {
    this(listener, address, socketOf(daemonAddress));
  }

  private Relay(ServerSocketChannel listener, String address, SocketAddress target) {
    this.address = address;
    threads.submit(() -> {
      try (listener) {
        while (true) {
          SocketChannel client = listener.accept();
          SocketChannel daemon = SocketChannel.open(target);
          threads.submit(() -> copy(client, daemon, false));
          threads.submit(() -> copy(daemon, client, true));
        }
      }
    });
  }

  void freeze() {
    thawed = new CompletableFuture<>();
  }

  void thaw() {
    thawed.complete(null);
  }

  boolean hasForwarded(String text) {
    return forwarded.indexOf(text) >= 0;
  }

  @Override
  public void close() {
    thaw();
    threads.shutdownNow();
  }

  private static SocketAddress socketOf(String address) {
    return UnixDomainSocketAddress.of(address.substring("unix://".length()));
  }

  private Void copy(SocketChannel from, SocketChannel to, boolean responses) throws IOException {
    try (from; to) {
      for (ByteBuffer bytes = ByteBuffer.allocate(4096); from.read(bytes) >= 0; bytes.clear()) {
        if (responses) {
          thawed.join();
        }
        forwarded.append(new String(bytes.array(), 0, bytes.position(), StandardCharsets.ISO_8859_1));
        to.write(bytes.flip());
      }
    }
    return null;
  }
}
