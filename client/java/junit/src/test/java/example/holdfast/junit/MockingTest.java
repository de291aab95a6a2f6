// SPDX-License-Identifier: Apache-2.0

package example.holdfast.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.mockito.Mockito.RETURNS_DEEP_STUBS;
import static org.mockito.Mockito.doThrow;
import static org.mockito.Mockito.mock;
import static org.mockito.Mockito.when;

import example.holdfast.HeldLock;
import example.holdfast.HoldfastClient;
import example.holdfast.Leader;
import example.holdfast.LockLostException;
import example.holdfast.LossReason;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.mockito.exceptions.base.MockitoException;

class MockingTest {
  @Test
  void thisMockMakerRefusesFinalClasses() {
    assertThrows(MockitoException.class, () -> mock(TestServer.class));
  }

  @Test
  void mockClientReturnsAMockLock() throws InterruptedException {
    HeldLock lock = mock(HeldLock.class);
    when(lock.token()).thenReturn(7L);
    doThrow(new LockLostException("k", LossReason.MAX_HOLD, "")).when(lock).close();
    HoldfastClient client = mock(HoldfastClient.class);
    when(client.acquire("k")).thenReturn(lock);
    assertThrows(LockLostException.class, () -> {
      try (HeldLock held = client.acquire("k")) {
        assertEquals(7, held.token());
      }
    });
  }

  @Test
  void semaphoresAndObserversCanBeMocked() throws InterruptedException {
    HoldfastClient client = mock(HoldfastClient.class, RETURNS_DEEP_STUBS);
    when(client.semaphore("s", 2).acquire().token()).thenReturn(7L);
    when(client.observe("e").next()).thenReturn(Optional.of(new Leader("me", 8)));
    assertEquals(7, client.semaphore("s", 2).acquire().token());
    assertEquals(8, client.observe("e").next().orElseThrow().token());
  }
}
