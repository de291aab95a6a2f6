// SPDX-License-Identifier: Apache-2.0

package host;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.nio.charset.StandardCharsets;

/** The work under the lock. It ignores interrupts, as it does a loss. */
final class Counter {
  private static final String URL = System.getenv("COUNTER_URL");

  private Counter() {}

  static int increment(long token) {
    int value = Integer.parseInt(call("GET", URL)) + 1;
    call("POST", URL + "?value=" + value + "&token=" + token);
    return value;
  }

  private static String call(String method, String url) {
    try {
      HttpURLConnection connection = (HttpURLConnection) URI.create(url).toURL().openConnection(Proxy.NO_PROXY);
      connection.setRequestMethod(method);
      connection.setReadTimeout(90_000);
      try (InputStream body = connection.getInputStream()) {
        return new String(body.readAllBytes(), StandardCharsets.UTF_8);
      }
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }
}
