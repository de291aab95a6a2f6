// SPDX-License-Identifier: Apache-2.0

package example.holdfast.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import example.holdfast.HoldfastClient;
import java.nio.file.Files;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.api.parallel.ExecutionMode;

@EnabledIfEnvironmentVariable(named = "HOLDFAST_BIN", matches = ".+")
class HoldfastExtensionTest {
  @RegisterExtension
  static final HoldfastExtension HOLDFAST = new HoldfastExtension(TestServer.builder().binary(TestServerTest.BINARY));

  private static final int TESTS = 4;
  private static final CyclicBarrier ALL_HOLD = new CyclicBarrier(TESTS);
  private static final Set<String> ADDRESSES = ConcurrentHashMap.newKeySet();

  private HoldfastClient clientOfSetUp;

  @BeforeEach
  void setUp(HoldfastClient client) {
    clientOfSetUp = client;
  }

  @RepeatedTest(TESTS)
  @Execution(ExecutionMode.CONCURRENT)
  void parallelTestsShareNothing(TestServer server) throws Exception {
    ADDRESSES.add(server.address());
    assertSame(clientOfSetUp, server.client());
    assertTrue(clientOfSetUp.tryAcquire("k").isPresent());
    ALL_HOLD.await(60, TimeUnit.SECONDS);
  }

  @AfterAll
  static void eachServerEndedWithItsTest() {
    assertEquals(TESTS, ADDRESSES.size());
    ADDRESSES.forEach(address -> assertFalse(Files.exists(TestServerTest.socketOf(address).getParent())));
  }
}
