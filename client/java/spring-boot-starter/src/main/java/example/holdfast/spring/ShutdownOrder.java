// SPDX-License-Identifier: Apache-2.0

package example.holdfast.spring;

import example.holdfast.HoldfastClient;
import java.util.List;
import java.util.concurrent.Executor;
import org.springframework.beans.factory.config.BeanFactoryPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.scheduling.TaskScheduler;

/**
 * Closes the clients after the executors and schedulers. Spring stops web servers and listeners before it destroys any
 * bean, and destroys a client's users before the client. An executor is no such user, although it may still be
 * finishing tasks that take locks.
 */
final class ShutdownOrder implements BeanFactoryPostProcessor {
  @Override
  public void postProcessBeanFactory(ConfigurableListableBeanFactory beans) {
    for (String client : beans.getBeanNamesForType(HoldfastClient.class, true, false)) {
      for (Class<?> type : List.of(Executor.class, TaskScheduler.class)) {
        for (String executor : beans.getBeanNamesForType(type, true, false)) {
          beans.registerDependentBean(client, executor);
        }
      }
    }
  }
}
