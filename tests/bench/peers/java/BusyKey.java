// SPDX-License-Identifier: Apache-2.0
//
// The program that busy_key.py measures: BusyKey holdfast|redisson. Each line of its input has a load, the server's
// address, a number of callers and the seconds. It answers with the completed calls a second, and their number.

import example.holdfast.HoldfastClient;
import example.holdfast.LockOptions;
import java.time.Duration;
import java.util.List;
import java.util.Scanner;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.LongAdder;
import java.util.stream.Stream;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RPermitExpirableSemaphore;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

public class BusyKey {
  private static final int LIMIT = 100;
  private static final int WORK_MILLIS = 2;
  private static final int LEASE_SECONDS = 30;

  enum Load { MUTEX, FIFO, READERS, PERMITS, TRIES }

  /** One key on a new client. `acquire` returns null if the key is busy. */
  record Key(Callable<AutoCloseable> acquire, Runnable disconnect) {}

  private static Key holdfast(String address, Load load, String name) {
    HoldfastClient client = HoldfastClient.builder().addresses(address).connectTimeout(Duration.ofMinutes(1)).build();
    Callable<AutoCloseable> acquire = switch (load) {
      case MUTEX -> () -> client.acquire(name);
      case FIFO -> () -> client.acquire(name, LockOptions.defaults().withFifo());
      case READERS -> () -> client.acquire(name, LockOptions.defaults().withShared());
      case PERMITS -> client.semaphore(name, LIMIT)::acquire;
      case TRIES -> () -> client.tryAcquire(name).orElse(null);
    };
    return new Key(acquire, client::close);
  }

  private static Key redisson(String address, Load load, String name) {
    Config config = new Config().setThreads(2).setNettyThreads(2);
    // Each waiter of a fair lock needs a subscription. The pool is full from the start, so no round pays for connecting.
    config.useSingleServer().setAddress("redis://" + address).setSubscriptionsPerConnection(1000).setConnectionMinimumIdleSize(64);
    RedissonClient client = Redisson.create(config);
    Callable<AutoCloseable> acquire = switch (load) {
      case MUTEX -> waitFor(client.getLock(name));
      case FIFO -> waitFor(client.getFairLock(name));
      case READERS -> waitFor(client.getReadWriteLock(name).readLock());
      case PERMITS -> waitFor(client.getPermitExpirableSemaphore(name));
      case TRIES -> {
        RLock lock = client.getLock(name);
        yield () -> lock.tryLock(0, LEASE_SECONDS, TimeUnit.SECONDS) ? lock::unlock : null;
      }
    };
    return new Key(acquire, () -> client.shutdown(0, 1, TimeUnit.SECONDS));
  }

  private static Callable<AutoCloseable> waitFor(RLock lock) {
    return () -> {
      lock.lockInterruptibly(LEASE_SECONDS, TimeUnit.SECONDS);
      return lock::unlock;
    };
  }

  private static Callable<AutoCloseable> waitFor(RPermitExpirableSemaphore semaphore) {
    semaphore.trySetPermits(LIMIT);
    return () -> {
      String permit = semaphore.acquire(LEASE_SECONDS, TimeUnit.SECONDS);
      return () -> semaphore.release(permit);
    };
  }

  private final CountDownLatch start = new CountDownLatch(1);
  private final LongAdder calls = new LongAdder();
  private volatile boolean over;

  private void callRepeatedly(Key key, CountDownLatch running) {
    try {
      start.await();
      running.countDown();
      while (!over) {
        try (AutoCloseable lock = key.acquire().call()) {
          if (lock != null) Thread.sleep(WORK_MILLIS);
        }
        calls.increment();
      }
    } catch (Exception e) {
      if (over) return;
      e.printStackTrace();
      Runtime.getRuntime().halt(1);
    }
  }

  private String measure(Key key, int callers, long millis) throws Exception {
    key.acquire().call().close(); // connects
    CountDownLatch running = new CountDownLatch(callers);
    List<Thread> threads = Stream.generate(() -> new Thread(() -> callRepeatedly(key, running))).limit(callers).toList();
    threads.forEach(Thread::start);
    start.countDown();
    running.await();
    while (calls.sum() < 10) Thread.sleep(5);
    Thread.sleep(millis / 2); // the wait queue fills
    long before = calls.sum();
    long begin = System.nanoTime();
    Thread.sleep(millis);
    long count = calls.sum() - before;
    double rate = 1e9 * count / (System.nanoTime() - begin);
    // Serving the remaining waiters would take longer than the measurement.
    over = true;
    threads.forEach(Thread::interrupt);
    for (Thread thread : threads) thread.join();
    key.disconnect().run();
    return rate + " " + count;
  }

  public static void main(String[] args) throws Exception {
    for (Scanner words = new Scanner(System.in); words.hasNext(); ) {
      Load load = Load.valueOf(words.next());
      String name = UUID.randomUUID().toString();
      Key key = args[0].equals("holdfast") ? holdfast(words.next(), load, name) : redisson(words.next(), load, name);
      System.out.println(new BusyKey().measure(key, words.nextInt(), Math.round(1000 * Double.parseDouble(words.next()))));
    }
  }
}
