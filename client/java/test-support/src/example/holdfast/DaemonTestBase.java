// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.io.IOException;
import java.nio.file.Path;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Assumptions;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Gives each test its own daemon and a client. The separate thread lets a timeout end an uninterruptible wait. */
@Timeout(value = 90, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
public abstract class DaemonTestBase {
  protected static final LockOptions DEFAULTS = LockOptions.defaults();
  protected TestDaemon daemon;
  protected HoldfastClient client;

  @BeforeEach
  protected void startDaemon(@TempDir Path folder) throws IOException {
    Assumptions.assumeTrue(System.getenv("HOLDFAST_BIN") != null, "HOLDFAST_BIN is not set");
    daemon = new TestDaemon(folder);
    client = daemon.client();
  }

  @AfterEach
  protected void stopDaemon() {
    if (daemon != null) {
      daemon.close();
    }
  }
}
