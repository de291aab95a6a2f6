// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import io.grpc.EquivalentAddressGroup;
import io.grpc.NameResolver;
import io.grpc.Status;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.URI;
import java.net.UnknownHostException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Executor;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** One of the client's addresses. The IP addresses of a host name, its peers, are separate candidates. Thread-safe. */
final class Endpoint {
  private static final Pattern HOST_AND_PORT = Pattern.compile("(\\[[0-9a-fA-F:.]+]|[^:/\\[\\]\\s]+):([1-9]\\d{0,4})");
  private static final Pattern UNIX = Pattern.compile("unix:(?://|(?!//))(?=/.)");
  private static final Pattern LOOPBACK = Pattern.compile("localhost|\\[::1]|127(\\.(25[0-5]|(2[0-4]|1?\\d)?\\d)){3}");
  private static final int MAX_PEERS = 64;

  final String address;
  final String host; // null for a Unix socket
  final int port;
  private final List<InetAddress> peers = new ArrayList<>();

  Endpoint(String address) {
    Matcher parts = HOST_AND_PORT.matcher(address);
    boolean tcp = parts.matches() && Integer.parseInt(parts.group(2)) <= 65_535;
    if (!tcp && !UNIX.matcher(address).lookingAt()) {
      throw new InvalidArgumentException("address '" + address + "' is neither HOST:PORT nor unix:///path");
    }
    this.address = address;
    host = tcp ? parts.group(1) : null;
    port = tcp ? Integer.parseInt(parts.group(2)) : 0;
  }

  static boolean isLoopback(String host) {
    return LOOPBACK.matcher(host).matches();
  }

  boolean isUnix() {
    return host == null;
  }

  Path socket() {
    return Path.of(UNIX.matcher(address).replaceFirst(""));
  }

  /** As of the latest lookup. */
  synchronized int peerCount() {
    return Math.max(peers.size(), 1);
  }

  /** Keeps its own order, because a DNS server may shuffle each response. */
  private synchronized InetAddress choose(List<InetAddress> resolved, int position) {
    peers.retainAll(resolved);
    resolved.stream().filter(peer -> peers.size() < MAX_PEERS && !peers.contains(peer)).forEachOrdered(peers::add);
    return peers.get(position % peers.size());
  }

  /** Gives a channel one peer. Given all, gRPC would stay with the first that accepts, as a frozen daemon does. */
  final class Route extends NameResolver.Factory {
    private final Executor lookups;
    private final int position;

    Route(Executor lookups, int position) {
      this.lookups = lookups;
      this.position = position;
    }

    @Override
    public String getDefaultScheme() {
      return "dns";
    }

    @Override
    public NameResolver newNameResolver(URI target, NameResolver.Args args) {
      return new NameResolver() {
        private Listener2 listener;

        @Override
        public String getServiceAuthority() {
          return address;
        }

        @Override
        public void start(Listener2 listener) {
          this.listener = listener;
          refresh();
        }

        @Override
        public void refresh() {
          lookups.execute(() -> resolve(listener));
        }

        @Override
        public void shutdown() {}
      };
    }

    @SuppressWarnings("deprecation") // the replacement of setAddresses is missing from older gRPC versions
    private void resolve(NameResolver.Listener2 listener) {
      try {
        InetAddress peer = choose(List.of(InetAddress.getAllByName(host)), position);
        listener.onResult(NameResolver.ResolutionResult.newBuilder()
            .setAddresses(List.of(new EquivalentAddressGroup(new InetSocketAddress(peer, port))))
            .build());
      } catch (UnknownHostException e) {
        listener.onError(Status.UNAVAILABLE.withDescription("Unable to resolve host " + host).withCause(e));
      }
    }
  }
}
