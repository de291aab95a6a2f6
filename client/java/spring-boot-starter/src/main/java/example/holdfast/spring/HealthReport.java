// SPDX-License-Identifier: Apache-2.0

package example.holdfast.spring;

import example.holdfast.HoldfastClient;
import example.holdfast.HoldfastException;
import java.util.Map;

/** The result of a health check, in terms that the health APIs of Spring Boot 3 and 4 share. */
record HealthReport(String status, Map<String, String> details) {
  static HealthReport of(HoldfastClient client) {
    try {
      return new HealthReport("UP", Map.of("address", client.checkHealth()));
    } catch (HoldfastException | IllegalStateException e) {
      return new HealthReport("DOWN", Map.of("error", e.getMessage()));
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      return new HealthReport("UNKNOWN", Map.of("error", "the check was interrupted"));
    }
  }
}
