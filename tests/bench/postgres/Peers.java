// SPDX-License-Identifier: Apache-2.0
//
// The client that compare.py measures: Peers JDBC_URL DAEMON OTHER_DAEMON. It reads lines of "LOAD SECONDS" and answers
// each with one figure.

import com.zaxxer.hikari.HikariDataSource;
import example.holdfast.HoldfastClient;
import java.lang.management.ManagementFactory;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.Scanner;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.jdbc.JdbcLockProvider;

/** The peers of compare.py: locks that Java programs take in PostgreSQL themselves. */
public final class Peers {
  private static final int IN_FLIGHT = 64;
  private static final String TAKE = "INSERT INTO leases VALUES (?, ?, now() + interval '30 s') "
      + "ON CONFLICT (name) DO UPDATE "
      + "SET owner = excluded.owner, until = excluded.until WHERE leases.until < now()";

  private interface Pair {
    void run(String key) throws Exception;
  }

  private final ExecutorService threads = Executors.newCachedThreadPool();
  private final HikariDataSource pool = new HikariDataSource();
  private final JdbcLockProvider shedLock = new JdbcLockProvider(pool);
  private final HoldfastClient client;
  private final HoldfastClient other;

  private Peers(String url, String daemon, String otherDaemon) {
    pool.setJdbcUrl(url);
    pool.setMaximumPoolSize(IN_FLIGHT);
    client = HoldfastClient.builder().addresses(daemon).build();
    other = HoldfastClient.builder().addresses(otherDaemon).build();
  }

  private void update(String sql, String... parameters) throws SQLException {
    try (Connection connection = pool.getConnection(); PreparedStatement statement = connection.prepareStatement(sql)) {
      for (int i = 0; i < parameters.length; ++i) {
        statement.setString(i + 1, parameters[i]);
      }
      if (statement.executeUpdate() != 1) {
        throw new IllegalStateException("no row: " + sql);
      }
    }
  }

  private void leasePair(String key) throws SQLException {
    String owner = UUID.randomUUID().toString();
    update(TAKE, key, owner);
    update("DELETE FROM leases WHERE name = ? AND owner = ?", key, owner);
  }

  private void shedLockPair(String key) {
    Optional<SimpleLock> lock;
    // It compares wall clock times, and now and then refuses a key that has just been released.
    do {
      lock = shedLock.lock(new LockConfiguration(Instant.now(), key, Duration.ofSeconds(30), Duration.ZERO));
    } while (lock.isEmpty());
    lock.get().unlock();
  }

  private double pairsPerSecond(Pair pair, double seconds) throws Exception {
    long end = System.nanoTime() + (long) (seconds * 1e9);
    List<Callable<Integer>> workers = new ArrayList<>();
    for (int i = 0; i < IN_FLIGHT; ++i) {
      String key = "own-" + i;
      workers.add(() -> {
        int done = 0;
        for (; System.nanoTime() < end; ++done) {
          pair.run(key);
        }
        return done;
      });
    }
    double done = 0;
    for (Future<Integer> worker : threads.invokeAll(workers)) {
      done += worker.get();
    }
    return done / seconds;
  }

  /** The median of samples in nanoseconds, in milliseconds. */
  private static double medianMillis(Callable<Long> sample, double seconds) throws Exception {
    List<Long> samples = new ArrayList<>();
    for (long end = System.nanoTime() + (long) (seconds * 1e9); System.nanoTime() < end; ) {
      samples.add(sample.call());
    }
    Collections.sort(samples);
    return samples.get(samples.size() / 2) / 1e6;
  }

  /** One durable update of a row, after the same pause as a handoff. */
  private long commit() throws Exception {
    Thread.sleep(60);
    long began = System.nanoTime();
    update("UPDATE leases SET until = now() WHERE name = 'commit'");
    return System.nanoTime() - began;
  }

  /** From the start of a release to the grant of a waiter. */
  private long handoff(HoldfastClient waiter) throws Exception {
    AutoCloseable held = client.acquire("one");
    Future<Long> granted = threads.submit(() -> {
      try (AutoCloseable next = waiter.acquire("one")) {
        return System.nanoTime();
      }
    });
    Thread.sleep(60);
    long began = System.nanoTime();
    held.close();
    return granted.get() - began;
  }

  private double measure(String load, double seconds) throws Exception {
    return switch (load) {
      case "holdfast" -> pairsPerSecond(key -> client.acquire(key).close(), seconds);
      case "shedlock" -> pairsPerSecond(this::shedLockPair, seconds);
      case "leases" -> pairsPerSecond(this::leasePair, seconds);
      case "compiler" -> ManagementFactory.getCompilationMXBean().getTotalCompilationTime() / 1e3;
      case "commit" -> medianMillis(this::commit, seconds);
      case "local-handoff" -> medianMillis(() -> handoff(client), seconds);
      case "handoff" -> medianMillis(() -> handoff(other), seconds);
      default -> throw new IllegalArgumentException(load);
    };
  }

  public static void main(String[] args) throws Exception {
    Peers peers = new Peers(args[0], args[1], args[2]);
    for (Scanner lines = new Scanner(System.in); lines.hasNext(); ) {
      System.out.println(peers.measure(lines.next(), Double.parseDouble(lines.next())));
    }
    System.exit(0);
  }
}
