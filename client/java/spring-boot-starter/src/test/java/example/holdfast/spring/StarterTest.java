// SPDX-License-Identifier: Apache-2.0

package example.holdfast.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import example.holdfast.DaemonTestBase;
import example.holdfast.HeldLock;
import example.holdfast.HoldfastClient;
import example.holdfast.LockBusyException;
import java.io.IOException;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.FileSystems;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.function.Consumer;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import net.javacrumbs.shedlock.core.LockProvider;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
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
    application.setDefaultProperties(Map.of("holdfast.connect-timeout", "30s"));
    // As an argument, because HOLDFAST_ADDRESS would override a default.
    boolean hasAddress = Stream.of(properties).anyMatch(property -> property.startsWith("holdfast.address="));
    Stream<String> address = hasAddress ? Stream.of() : Stream.of("holdfast.address=" + daemon.address());
    return application.run(Stream.concat(address, Stream.of(properties))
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

  @ParameterizedTest
  @CsvSource({"name=default, true", "ttl=0, true", "release-on-disconnect=true, false", "reconnectGrace=0s, false"})
  void propertiesDecideWhetherALockSurvivesACrash(String property, boolean survives) throws Exception {
    try (var context = start("holdfast." + property)) {
      HoldfastClient configured = context.getBean(HoldfastClient.class);
      HeldLock lock = configured.acquire("k");
      daemon.kill();
      daemon.start();
      configured.acquire("after the break").close();
      assertEquals(survives, lock.isHeld());
      context.getBean(HoldfastLockRegistry.class).executeLocked("r", () -> assertFalse(daemon.isFree("r")));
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
    Map.of("holdfast.namespaec=a", "holdfast.namespaec", "holdfast.ttl=1s", "holdfast.ttl must be",
        "holdfast.lock-registry.max-hold=60", "max-hold must be",
        "holdfast.lock-registry.prefix=" + "p".repeat(512), "prefix must be",
        "holdfast.namespace=My Shop", "namespace may only").forEach((wrong, named) -> {
      Throwable cause = NestedExceptionUtils.getMostSpecificCause(assertThrows(Exception.class, () -> start(wrong)));
      assertTrue(cause.getMessage().contains(named), cause.toString());
    });
  }

  @Test
  void anEmptyOrMalformedValueIsNamed() {
    for (String wrong : List.of("ttl=", "ttl=soon", "reconnect-grace=", "reconnect-grace=1s", "connect-timeout=",
        "connect-timeout=0", "background-release=", "background-release=maybe", "enabled=", "enabled=maybe",
        "lock-registry.max-hold=", "lock-registry.reconnect-grace=", "lock-registry.reconnect-grace=1h",
        "tls.ca=classpath:missing", "tls.cert=file:missing", "tls.key=missing", "auth.token-file=missing")) {
      StringBuilder messages = new StringBuilder();
      Throwable cause = assertThrows(Exception.class, () -> start("holdfast." + wrong).close(), wrong);
      for (; cause != null; cause = cause.getCause()) {
        messages.append(cause.getMessage());
      }
      String expected = "holdfast." + wrong.split("=")[0] + (wrong.endsWith("=") ? " is empty" : "");
      assertTrue(messages.indexOf(expected) >= 0, wrong + ": " + messages);
    }
  }

  @Test
  void filesAreFoundByPathOrLocationAlsoInAJar(@TempDir Path folder) throws Exception {
    Path cert = folder.resolve("cert.pem");
    Path key = folder.resolve("key.pem");
    assertEquals(0, new ProcessBuilder("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
        "ec_paramgen_curve:prime256v1", "-nodes", "-subj", "/CN=locks", "-addext", "subjectAltName=IP:127.0.0.1",
        "-keyout", key.toString(), "-out", cert.toString()).start().waitFor());
    Files.writeString(folder.resolve("token"), "secret\n");
    URL jar = pack(folder, "cert.pem", "key.pem", "token");
    Process secured = new ProcessBuilder(System.getenv("HOLDFAST_BIN") + "/holdfastd", "--listen=127.0.0.1:0",
        "--store=memory:" + folder.resolve("state"), "--tls-cert=" + cert, "--tls-key=" + key,
        "--tls-client-ca=" + cert).redirectError(ProcessBuilder.Redirect.DISCARD).start();
    try (var loader = new URLClassLoader(new URL[] {jar}, getClass().getClassLoader())) {
      String address = secured.inputReader().lines()
          .flatMap(line -> Pattern.compile("^serving: .*?(127\\.0\\.0\\.1:\\d+)").matcher(line).results())
          .findFirst().orElseThrow().group(1);
      for (String prefix : List.of("classpath:", "file:" + folder + "/", folder + "/")) {
        try (var context = start(unrefreshed -> unrefreshed.setClassLoader(loader), "holdfast.address=" + address,
            "holdfast.tls.ca=" + prefix + "cert.pem", "holdfast.tls.cert=" + prefix + "cert.pem",
            "holdfast.tls.key=" + prefix + "key.pem", "holdfast.auth.token-file=" + prefix + "token")) {
          assertTrue(context.getBean(HoldfastClient.class).withLock("k", lock -> lock.token()) > 0, prefix);
        }
      }
    } finally {
      secured.destroyForcibly().waitFor();
    }
  }

  private static URL pack(Path folder, String... names) throws IOException {
    Path jar = folder.resolve("files.jar");
    try (var entries = FileSystems.newFileSystem(jar, Map.of("create", "true"))) {
      for (String name : names) {
        Files.copy(folder.resolve(name), entries.getPath(name));
      }
    }
    return jar.toUri().toURL();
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
    for (String no : List.of("false", "off")) {
      try (var context = start("holdfast.enabled=" + no)) {
        assertEquals(0, context.getBeanNamesForType(HoldfastClient.class).length);
      }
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
