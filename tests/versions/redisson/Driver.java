// SPDX-License-Identifier: Apache-2.0

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.TimeUnit;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/** Takes Redisson's locks on the server HOST:PORT, as ../README.md describes. */
public final class Driver {
  private Driver() {}

  private static RLock lockOf(RedissonClient client, String kind, String key) {
    return switch (kind) {
      case "lock" -> client.getLock(key);
      case "fenced" -> client.getFencedLock(key);
      case "fair" -> client.getFairLock(key);
      case "read" -> client.getReadWriteLock(key).readLock();
      case "write" -> client.getReadWriteLock(key).writeLock();
      default -> throw new IllegalArgumentException(kind);
    };
  }

  private static boolean run(String operation, RLock lock) throws InterruptedException {
    return switch (operation) {
      case "try" -> lock.tryLock();
      case "wait" -> lock.tryLock(20, TimeUnit.SECONDS);
      case "release" -> {
        lock.unlock();
        yield true;
      }
      default -> throw new IllegalArgumentException(operation);
    };
  }

  public static void main(String[] arguments) throws Exception {
    Config config = new Config();
    config.useSingleServer().setAddress("redis://" + arguments[0]);
    RedissonClient client = Redisson.create(config);
    try (var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8))) {
      for (String line = input.readLine(); line != null; line = input.readLine()) {
        String[] words = line.split(" ");
        System.out.println(run(words[0], lockOf(client, words[1], words[2])));
      }
    } finally {
      client.shutdown();
    }
  }
}
