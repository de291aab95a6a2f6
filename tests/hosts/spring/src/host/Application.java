// SPDX-License-Identifier: Apache-2.0

package host;

import example.holdfast.HoldfastClient;
import example.holdfast.LockOptions;
import example.holdfast.spring.HoldfastLockRegistry;
import java.time.Duration;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import net.javacrumbs.shedlock.spring.annotation.EnableSchedulerLock;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.health.actuate.endpoint.HealthEndpoint;
import org.springframework.boot.health.contributor.Status;
import org.springframework.context.ApplicationListener;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Profile;
import org.springframework.context.event.ContextClosedEvent;
import org.springframework.http.ResponseEntity;
import org.springframework.integration.support.locks.LockRegistry;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;

/** The Spring Boot host of ../../../README.md. Each variant is a profile. The starter provides the client. */
@SpringBootApplication
@EnableScheduling
@EnableSchedulerLock(defaultLockAtMostFor = "10m")
@RestController
public class Application {
  private static final String KEY = "counter";
  private static final LockOptions OPTIONS = LockOptions.defaults().withWait(Duration.ofMinutes(1));

  public static void main(String[] args) {
    SpringApplication.run(Application.class, args);
  }

  /** The least favourable shutdown order: the client is closed before Spring waits for requests and jobs. */
  @Bean
  @Profile("!registry")
  ApplicationListener<ContextClosedEvent> closeFirst(HoldfastClient client) {
    return event -> client.close();
  }

  @RestController
  record Readiness(HealthEndpoint health) {
    @GetMapping("/ready")
    ResponseEntity<Void> ready() {
      return ResponseEntity.status(health.healthForPath("holdfast").getStatus().equals(Status.UP) ? 200 : 503).build();
    }
  }

  @Profile("registry")
  @RestController
  record Registry(HoldfastLockRegistry locks) {
    @PostMapping("/increment")
    int increment() throws InterruptedException, TimeoutException {
      LockRegistry<?> registry = locks; // The class implements the raw type, which erases executeLocked's types.
      return registry.executeLocked(KEY, Duration.ofMinutes(1), () -> Counter.increment(locks.obtain(KEY).token()));
    }
  }

  @Profile("blocking")
  @RestController
  record Blocking(HoldfastClient client) {
    @PostMapping("/increment")
    int increment() throws InterruptedException {
      return client.withLock(KEY, OPTIONS, lock -> Counter.increment(lock.token()));
    }
  }

  @Profile("async")
  @RestController
  record Async(HoldfastClient client) {
    @PostMapping("/increment")
    CompletableFuture<Integer> increment() {
      return client.withLockAsync(
          KEY, OPTIONS, lock -> CompletableFuture.supplyAsync(() -> Counter.increment(lock.token())));
    }
  }

  /**
   * A scheduled job serves the requests. One that the job does not reach in time takes the same key itself, because
   * the tests need waiters. ShedLock has no fencing tokens, so the machine's monotonic clock stands in.
   */
  @Profile("shedlock")
  @RestController
  static class Job {
    private final BlockingQueue<CompletableFuture<Integer>> requests = new SynchronousQueue<>(true);
    private final HoldfastClient client;

    Job(HoldfastClient client) {
      this.client = client;
    }

    @PostMapping("/increment")
    public int increment() throws InterruptedException {
      CompletableFuture<Integer> result = new CompletableFuture<>();
      return requests.offer(result, 2, TimeUnit.SECONDS)
          ? result.join()
          : client.withLock(KEY, OPTIONS, lock -> Counter.increment(System.nanoTime()));
    }

    @Scheduled(fixedDelay = 20)
    @SchedulerLock(name = KEY)
    public void run() {
      CompletableFuture<Integer> result = requests.poll();
      if (result != null) {
        result.completeAsync(() -> Counter.increment(System.nanoTime()), Runnable::run);
      }
    }
  }
}
