// SPDX-License-Identifier: Apache-2.0
//
// The Java client that compare.py measures: Client RLock|RFairLock|holdfast HOST:PORT. ../README.md says what a line asks for
// and what is answered.

import example.holdfast.HoldfastClient;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

public class Client {
  interface Work {
    void run(Locks client, int number) throws Exception;
  }

  interface Take {
    AutoCloseable take(String key) throws Exception;
  }

  record Locks(Take taker, Runnable closer) {}

  private static String kind;
  private static String address;
  private static String load; // the one that is running
  private static long aloneKeys; // used so far

  private static Locks connect(int connections) throws Exception {
    if (kind.equals("holdfast")) {
      HoldfastClient client = HoldfastClient.builder().addresses(address).backgroundRelease(load.equals("background")).build();
      client.acquire("connect").close();
      return new Locks(client::acquire, client::close);
    }
    Config config = new Config();
    config.setThreads(2).setNettyThreads(2);
    config.useSingleServer()
        .setAddress("redis://" + address)
        .setConnectionMinimumIdleSize(connections)
        .setConnectionPoolSize(connections)
        .setSubscriptionConnectionMinimumIdleSize(1)
        .setSubscriptionConnectionPoolSize(connections);
    RedissonClient client = Redisson.create(config);
    return new Locks(key -> take(client, key)::unlock, () -> client.shutdown(0, 1, TimeUnit.SECONDS));
  }

  private static AutoCloseable take(Locks client, String key) throws Exception {
    return client.taker().take(key);
  }

  private static RLock take(RedissonClient client, String key) {
    RLock lock = kind.equals("RFairLock") ? client.getFairLock(key) : client.getLock(key);
    lock.lock(30, TimeUnit.SECONDS);
    return lock;
  }

  /** Each of `count` threads does its work, with a client of its own or all with one. */
  private static void many(int count, boolean shared, Work work) throws Exception {
    List<Locks> clients = new ArrayList<>();
    for (int i = 0; i < (shared ? 1 : count); ++i) clients.add(connect(shared ? Math.min(count, 32) : 1));
    List<Thread> threads = new ArrayList<>();
    for (int i = 0; i < count; ++i) {
      int number = i;
      threads.add(new Thread(() -> {
        try {
          work.run(clients.get(number % clients.size()), number);
        } catch (Exception e) {
          e.printStackTrace();
          System.exit(1);
        }
      }));
    }
    for (Thread thread : threads) thread.start();
    for (Thread thread : threads) thread.join();
    for (Locks client : clients) client.closer().run();
  }

  // Redisson takes its time to connect, which is not measured: a load begins when its first client does.
  private static final AtomicLong begun = new AtomicLong();

  private static double since(long nanos) {
    return (System.nanoTime() - nanos) / 1e9;
  }

  private static boolean goesOn(double seconds) {
    begun.compareAndSet(0, System.nanoTime());
    return since(begun.get()) < seconds;
  }

  private static String alone(double seconds) throws Exception {
    List<Double> times = new ArrayList<>();
    many(1, true, (client, number) -> {
      while (goesOn(seconds)) {
        long sent = System.nanoTime();
        take(client, "alone-" + ++aloneKeys).close();
        times.add(1e6 * since(sent));
      }
    });
    Collections.sort(times);
    return times.get(times.size() / 2) + " " + times.size();
  }

  private static String pairs(double seconds) throws Exception {
    AtomicLong done = new AtomicLong();
    many(64, true, (client, number) -> {
      for (; goesOn(seconds); done.incrementAndGet()) take(client, "own-" + number).close();
    });
    return done.get() / seconds + " " + done.get();
  }

  // Changed only by who has the lock.
  private static volatile int last;
  private static volatile long grants;
  private static volatile long handoffs;
  private static volatile double held;

  private static String handoff(double seconds) throws Exception {
    last = -1;
    many(16, false, (client, number) -> {
      while (goesOn(seconds)) {
        AutoCloseable lock = take(client, "one");
        if (last >= 0 && last != number) ++handoffs;
        last = number;
        ++grants;
        lock.close();
      }
    });
    return handoffs / seconds + " " + grants;
  }

  private static String use(double seconds) throws Exception {
    many(8, false, (client, number) -> {
      while (goesOn(seconds)) {
        AutoCloseable lock = take(client, "used");
        double granted = since(begun.get());
        Thread.sleep(10);
        held += Math.max(Math.min(since(begun.get()), seconds) - granted, 0);
        ++grants;
        lock.close();
        Thread.sleep(20);
      }
    });
    return 100 * held / seconds + " " + grants;
  }

  private static String memory() throws Exception {
    List<Long> heap = new ArrayList<>();
    CyclicBarrier sample = new CyclicBarrier(200, () -> {
      System.gc();
      heap.add(Runtime.getRuntime().totalMemory() - Runtime.getRuntime().freeMemory());
    });
    many(200, true, (client, number) -> {
      for (int pairs : List.of(10_000, 1_000_000)) {
        for (int i = number; i < pairs; i += 200) take(client, "once-" + i).close();
        sample.await();
      }
    });
    return (heap.get(1) - heap.get(0)) / 1024 + " 1000000";
  }

  public static void main(String[] args) throws Exception {
    kind = args[0];
    address = args[1];
    for (Scanner lines = new Scanner(System.in); lines.hasNext(); ) {
      load = lines.next();
      double seconds = lines.nextDouble();
      begun.set(0);
      grants = handoffs = 0;
      held = 0;
      System.out.println(switch (load) {
        case "alone", "background" -> alone(seconds);
        case "pairs" -> pairs(seconds);
        case "handoff" -> handoff(seconds);
        case "memory" -> memory();
        default -> use(seconds);
      });
    }
  }
}
