// SPDX-License-Identifier: Apache-2.0

package example.holdfast.spring;

import example.holdfast.InvalidArgumentException;
import java.time.Duration;
import org.springframework.boot.context.properties.bind.AbstractBindHandler;
import org.springframework.boot.context.properties.bind.BindContext;
import org.springframework.boot.context.properties.bind.BindHandler;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;

/** Rejects an empty duration or switch, which Spring would report as an unknown property or a failed conversion. */
final class EmptyValueCheck extends AbstractBindHandler {
  private static final ConfigurationPropertyName PREFIX = ConfigurationPropertyName.of("holdfast");

  EmptyValueCheck(BindHandler parent) {
    super(parent);
  }

  @Override
  public <T> Bindable<T> onStart(ConfigurationPropertyName name, Bindable<T> target, BindContext context) {
    Class<?> type = target.getType().toClass();
    if (PREFIX.isAncestorOf(name)
        && (type == Duration.class || type == boolean.class)
        && context.getBinder().bind(name, Bindable.of(String.class)).orElse("unset").isBlank()) {
      throw new InvalidArgumentException(name + " is empty; set a value, or remove it to use the default");
    }
    return super.onStart(name, target, context);
  }
}
