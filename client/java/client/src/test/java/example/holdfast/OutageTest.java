// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;

import org.junit.jupiter.api.Test;

class OutageTest {
  @Test
  void aRefusalIsTheCauseForOneRoundOfTheCandidates() {
    try (HoldfastClient client = InternalTestAccess.builder().addresses("unix:///a", "unix:///b").build()) {
      Outage outage = new Outage(client.dialer);
      UnavailableException refusal = new UnavailableException("no store");
      refusal.refusal = true;
      UnavailableException absence = new UnavailableException("no daemon");
      assertEquals(0, outage.add(refusal));
      assertEquals(1, outage.add(absence));
      assertSame(refusal, outage.cause());
      outage.add(absence);
      assertSame(absence, outage.cause());
    }
  }
}
