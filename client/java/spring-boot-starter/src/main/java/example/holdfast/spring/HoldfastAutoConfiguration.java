// SPDX-License-Identifier: Apache-2.0

package example.holdfast.spring;

import example.holdfast.ClientBuilder;
import example.holdfast.HoldfastClient;
import example.holdfast.LockOptions;
import example.holdfast.shedlock.HoldfastLockProvider;
import net.javacrumbs.shedlock.core.LockProvider;
import org.springframework.boot.actuate.health.Health;
import org.springframework.boot.actuate.health.HealthIndicator;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.context.properties.ConfigurationPropertiesBindHandlerAdvisor;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Condition;
import org.springframework.context.annotation.ConditionContext;
import org.springframework.context.annotation.Conditional;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.env.Environment;
import org.springframework.core.io.ResourceLoader;
import org.springframework.core.type.AnnotatedTypeMetadata;
import org.springframework.integration.support.locks.LockRegistry;

/**
 * Provides a {@link HoldfastClient}, and a health indicator, a {@code LockRegistry} and a ShedLock provider if their
 * libraries are present. A bean of the application replaces each. The application starts without a daemon.
 */
@AutoConfiguration
@Conditional(HoldfastAutoConfiguration.Enabled.class)
@EnableConfigurationProperties(HoldfastProperties.class)
public class HoldfastAutoConfiguration {
  private static final int MAX_NAME_LENGTH = 32; // code points, of which any 32 fit the limit of 128 bytes

  @Bean
  static ShutdownOrder holdfastShutdownOrder() {
    return new ShutdownOrder();
  }

  @Bean
  static ConfigurationPropertiesBindHandlerAdvisor holdfastEmptyValueCheck() {
    return EmptyValueCheck::new;
  }

  @Bean
  @ConditionalOnMissingBean
  HoldfastClient holdfastClient(HoldfastProperties properties, Environment environment, ResourceLoader resources) {
    ClientBuilder builder = HoldfastClient.builder();
    int[] name = environment.getProperty("spring.application.name", "").codePoints().limit(MAX_NAME_LENGTH).toArray();
    if (name.length > 0) {
      builder.name(new String(name, 0, name.length));
    }
    properties.applyTo(builder, environment, resources);
    return builder.build();
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(LockRegistry.class)
  static class SpringIntegration {
    @Bean
    @ConditionalOnMissingBean(LockRegistry.class)
    HoldfastLockRegistry holdfastLockRegistry(HoldfastClient client, HoldfastProperties properties) {
      HoldfastProperties.Registry registry = properties.lockRegistry();
      return new HoldfastLockRegistry(client, registry.prefix(),
          LockOptions.defaults().withMaxHold(registry.maxHold()).withReconnectGrace(registry.reconnectGrace()));
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass({LockProvider.class, HoldfastLockProvider.class})
  static class ShedLock {
    @Bean
    @ConditionalOnMissingBean(LockProvider.class)
    HoldfastLockProvider holdfastLockProvider(HoldfastClient client) {
      return new HoldfastLockProvider(client);
    }
  }

  /** Unlike {@code ConditionalOnProperty}, it takes "off" and "no" for false, as the properties do. */
  static class Enabled implements Condition {
    @Override
    public boolean matches(ConditionContext context, AnnotatedTypeMetadata metadata) {
      return Binder.get(context.getEnvironment()).bind("holdfast.enabled", Boolean.class).orElse(true);
    }
  }

  /** Spring Boot's own condition is in different packages in versions 3 and 4. */
  static class HealthEnabled implements Condition {
    @Override
    public boolean matches(ConditionContext context, AnnotatedTypeMetadata metadata) {
      Environment environment = context.getEnvironment();
      boolean byDefault = environment.getProperty("management.health.defaults.enabled", Boolean.class, true);
      return environment.getProperty("management.health.holdfast.enabled", Boolean.class, byDefault);
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(HealthIndicator.class)
  @Conditional(HealthEnabled.class)
  static class Boot3Health {
    @Bean
    @ConditionalOnMissingBean(name = "holdfastHealthIndicator")
    HealthIndicator holdfastHealthIndicator(HoldfastClient client) {
      return () -> {
        HealthReport report = HealthReport.of(client);
        return Health.status(report.status()).withDetails(report.details()).build();
      };
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(org.springframework.boot.health.contributor.HealthIndicator.class)
  @Conditional(HealthEnabled.class)
  static class Boot4Health {
    @Bean
    @ConditionalOnMissingBean(name = "holdfastHealthIndicator")
    org.springframework.boot.health.contributor.HealthIndicator holdfastHealthIndicator(HoldfastClient client) {
      return () -> {
        HealthReport report = HealthReport.of(client);
        return org.springframework.boot.health.contributor.Health.status(report.status())
            .withDetails(report.details())
            .build();
      };
    }
  }
}
