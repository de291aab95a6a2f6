// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.logging.Handler;
import java.util.logging.LogRecord;
import java.util.logging.Logger;

/** Records the library's warnings until it is closed. */
final class LoggedWarnings extends Handler implements AutoCloseable {
  private final Logger logger = Logger.getLogger(HoldfastClient.class.getName());
  private final BlockingQueue<String> messages = new LinkedBlockingQueue<>();

  LoggedWarnings() {
    logger.addHandler(this);
  }

  /** Those with the text that were logged since the last call. */
  List<String> containing(String text) throws InterruptedException {
    Log.warn("end");
    List<String> found = new ArrayList<>();
    for (String message = messages.take(); !message.equals("end"); message = messages.take()) {
      if (message.contains(text)) {
        found.add(message);
      }
    }
    return found;
  }

  @Override
  public void publish(LogRecord entry) {
    messages.add(entry.getMessage());
  }

  @Override
  public void flush() {}

  @Override
  public void close() {
    logger.removeHandler(this);
  }
}
