// SPDX-License-Identifier: Apache-2.0

package shop;

import example.holdfast.HoldfastClient;
import example.holdfast.LockBusyException;
import example.holdfast.LockOptions;
import example.holdfast.UnavailableException;
import java.time.Duration;
import java.time.Instant;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.http.HttpStatus;
import org.springframework.http.ResponseEntity;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;

/** The shop in Spring Boot. It takes each lock inside a transaction. */
@SpringBootApplication
@EnableScheduling
public class Shop {
  public static void main(String[] args) {
    SpringApplication.run(Shop.class, args);
  }

  @Service
  static class Claims {
    private final HoldfastClient locks;
    private final JdbcTemplate database;

    Claims(HoldfastClient locks, JdbcTemplate database) {
      this.locks = locks;
      this.database = database;
    }

    @Transactional
    public boolean claim(String name, int limit, Duration wait) throws InterruptedException {
      locks.acquireForTransaction(name, LockOptions.defaults().withWait(wait));
      return database.queryForObject("SELECT count(*) FROM claims WHERE name = ?", Integer.class, name) < limit
          && database.update("INSERT INTO claims VALUES (?)", name) == 1;
    }
  }

  @RestController
  record Endpoints(Claims claims) {
    private static final Duration WAIT = Duration.ofSeconds(5);

    @GetMapping("/ready")
    void ready() {}

    @PostMapping("/orders/{id}")
    ResponseEntity<Void> order(@PathVariable long id) throws InterruptedException {
      return ResponseEntity.status(claim("order:" + id, 1, WAIT)).build();
    }

    @PostMapping("/stock")
    ResponseEntity<Void> buy() throws InterruptedException {
      return ResponseEntity.status(claim("stock", 500, WAIT)).build();
    }

    @Scheduled(fixedDelay = 300)
    void report() throws InterruptedException {
      claim("report:" + Instant.now().getEpochSecond(), 1, Duration.ZERO);
    }

    private HttpStatus claim(String name, int limit, Duration wait) throws InterruptedException {
      try {
        return claims.claim(name, limit, wait) ? HttpStatus.CREATED : HttpStatus.CONFLICT;
      } catch (LockBusyException e) {
        return HttpStatus.TOO_MANY_REQUESTS;
      } catch (UnavailableException e) {
        return HttpStatus.SERVICE_UNAVAILABLE;
      }
    }
  }
}
