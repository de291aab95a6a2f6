// SPDX-License-Identifier: Apache-2.0

package example.holdfast.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import example.holdfast.DaemonTestBase;
import example.holdfast.HoldfastClient;
import example.holdfast.LockBusyException;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.function.Consumer;
import java.util.stream.Stream;
import net.javacrumbs.shedlock.core.LockProvider;
import org.junit.jupiter.api.Test;
import org.springframework.boot.Banner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootVersion;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.support.GenericApplicationContext;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.core.env.SystemEnvironmentPropertySource;
import org.springframework.scheduling.concurrent.ThreadPoolTaskExecutor;

class StarterTest extends DaemonTestBase {
  @EnableAutoConfiguration
  static class Application {}

  private ConfigurableApplicationContext start(String... properties) {
    return start(context -> { }, properties);
  }

  private ConfigurableApplicationContext start(Consumer<GenericApplicationContext> setUp, String... properties) {
    SpringApplication application = new SpringApplication(Application.class);
    application.setBannerMode(Banner.Mode.OFF);
    application.addInitializers(context -> setUp.accept((GenericApplicationContext) context));
    Stream<String> connection = Stream.of("holdfast.address=" + daemon.address(), "holdfast.connect-timeout=30s");
    return application.run(Stream.concat(connection, Stream.of(properties))
        .map(property -> "--" + property)
        .toArray(String[]::new));
  }

  /** By reflection, because Spring Boot 3 and 4 have different interfaces. */
  private static String health(ConfigurableApplicationContext context) throws ReflectiveOperationException {
    Object indicator = context.getBean("holdfastHealthIndicator");
    return indicator.getClass().getInterfaces()[0].getMethod("health").invoke(indicator).toString();
  }

  @Test
  void propertiesConfigureTheClientAndTheRegistry() throws InterruptedException {
    assertEquals(System.getProperty("boot.version"), SpringBootVersion.getVersion());
    try (var context =
        start("holdfast.namespace=shop", "spring.application.name=till", "holdfast.lock-registry.prefix=p/")) {
      context.getBean(LockProvider.class);
      context.getBean(HoldfastLockRegistry.class).obtain(7).lock();
      HoldfastClient other = daemon.client(HoldfastClient.builder().namespace("shop"));
      String busy = assertThrows(LockBusyException.class, () -> other.acquire("p/7", DEFAULTS.withWait(Duration.ZERO)))
          .getMessage();
      assertTrue(busy.contains("client 'till'"), busy);
      context.getBean(HoldfastLockRegistry.class).obtain("7").unlock();
      other.tryAcquire("p/7").orElseThrow();
    }
  }

  @Test
  void theLibrarysVariablesBindButTheFencingTokenOfHoldfastRunDoesNot() {
    Map<String, Object> variables =
        Map.of("HOLDFAST_TOKEN", "17", "HOLDFAST_TLS_SERVER_NAME", "locks", "HOLDFAST_TLS_CA", "");
    try (var context = start(unrefreshed -> unrefreshed.getEnvironment().getPropertySources()
        .replace("systemEnvironment", new SystemEnvironmentPropertySource("systemEnvironment", variables)))) {
      HoldfastProperties properties = context.getBean(HoldfastProperties.class);
      assertEquals("locks", properties.tls().serverName());
      assertEquals(new HoldfastProperties.Auth(null, null), properties.auth());
    }
  }

  @Test
  void aWrongPropertyStopsTheApplicationAndIsNamed() {
    Map.of("holdfast.namespaec=a", "holdfast.namespaec", "holdfast.ttl=1s", "ttl must be",
        "holdfast.lock-registry.max-hold=60", "max-hold must be",
        "holdfast.lock-registry.prefix=" + "p".repeat(512), "prefix must be",
        "holdfast.namespace=My Shop", "namespace may only").forEach((wrong, named) -> {
      Throwable cause = NestedExceptionUtils.getMostSpecificCause(assertThrows(Exception.class, () -> start(wrong)));
      assertTrue(cause.getMessage().contains(named), cause.toString());
    });
  }

  @Test
  void theApplicationCanReplaceOrDisableTheBeans() {
    try (var context = start(unrefreshed -> unrefreshed.registerBean(HoldfastClient.class, () -> client),
        "management.health.defaults.enabled=false")) {
      assertSame(client, context.getBean(HoldfastClient.class));
      assertFalse(context.containsBean("holdfastHealthIndicator"));
    }
    try (var context = start("management.health.holdfast.enabled=off")) {
      assertFalse(context.containsBean("holdfastHealthIndicator"));
    }
    try (var context = start("holdfast.enabled=false")) {
      assertEquals(0, context.getBeanNamesForType(HoldfastClient.class).length);
    }
  }

  @Test
  void startsWithoutADaemonAndHealthFollowsIt() throws Exception {
    daemon.stop();
    try (var context = start()) {
      assertTrue(health(context).startsWith("DOWN {error="));
      daemon.start();
      assertEquals("UP {address=" + daemon.address() + "}", health(context));
      daemon.kill();
      assertTrue(health(context).startsWith("DOWN"));
    }
  }

  @Test
  void tasksThatAnExecutorFinishesDuringShutdownCanStillLock() throws Exception {
    CompletableFuture<Void> stopping = new CompletableFuture<>();
    @SuppressWarnings("serial")
    ThreadPoolTaskExecutor executor = new ThreadPoolTaskExecutor() {
      @Override
      public void destroy() {
        stopping.complete(null);
        super.destroy();
      }
    };
    executor.setWaitForTasksToCompleteOnShutdown(true);
    executor.setAwaitTerminationSeconds(60);
    HoldfastClient bean;
    Future<Long> task;
    // The executor is created before the client, so by default it would be destroyed after it.
    try (var context = start(unrefreshed -> unrefreshed.registerBean(ThreadPoolTaskExecutor.class, () -> executor))) {
      bean = context.getBean(HoldfastClient.class);
      task = executor.submit(() -> {
        stopping.join();
        return bean.withLock("late", lock -> lock.token());
      });
    }
    assertTrue(task.get() > 0);
    assertThrows(IllegalStateException.class, () -> bean.acquire("late"));
  }
}
