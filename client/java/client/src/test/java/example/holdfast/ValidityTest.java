// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import holdfast.v1.Session.Pong;
import holdfast.v1.Types.Grant;
import java.io.File;
import java.io.IOException;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

class ValidityTest {
  private static Stream<DynamicTest> each(String group, Consumer<JsonNode> test) throws IOException {
    JsonNode vectors = new ObjectMapper().readTree(new File("../../../tests/clients/validity.json")).get(group);
    assertFalse(vectors.isEmpty());
    return DynamicTest.stream(vectors.iterator(), vector -> vector.path("name").asText(group), test::accept);
  }

  private static long time(JsonNode node, String name) {
    return node.has(name) ? TimeUnit.MILLISECONDS.toNanos(node.get(name).asLong()) : BootClock.FOREVER;
  }

  private static Grant grant(JsonNode step) {
    Grant.Builder grant = Grant.newBuilder()
        .setWaited(Wire.duration(time(step, "waited")))
        .setLease(Wire.duration(time(step, "lease")))
        .setSafetyMargin(Wire.duration(time(step, "margin")))
        .setLeaseClass(step.get("lease_class").asInt());
    if (step.has("max_hold_remaining")) {
      grant.setMaxHoldRemaining(Wire.duration(time(step, "max_hold_remaining")));
    }
    return grant.build();
  }

  private static Pong pong(JsonNode step) {
    Pong.Builder pong = Pong.newBuilder();
    if (step.has("valid_for")) {
      pong.setValidFor(Wire.duration(time(step, "valid_for")));
    }
    step.get("classes").forEach(entry -> pong.addClassesBuilder()
        .setLeaseClass(entry.get("lease_class").asInt())
        .setValidFor(Wire.duration(time(entry, "valid_for")))
        .setSafetyMargin(Wire.duration(time(entry, "margin"))));
    return pong.build();
  }

  @TestFactory
  Stream<DynamicTest> holds() throws IOException {
    return each("holds", vector -> {
      HoldValidity hold = null;
      for (JsonNode step : vector.get("steps")) {
        if (hold == null) {
          hold = new HoldValidity(time(step, "sent"), time(step, "at"), grant(step));
        } else if (step.get("op").asText().equals("pong")) {
          hold.pong(time(step, "sent"), time(step, "at"), pong(step));
        } else {
          hold.regrant(time(step, "sent"), time(step, "at"), grant(step));
        }
        assertEquals(time(step, "until"), hold.until());
      }
    });
  }

  @TestFactory
  Stream<DynamicTest> sessions() throws IOException {
    return each("sessions", vector -> {
      SessionValidity session = new SessionValidity(
          time(vector, "sent"), time(vector, "ttl"), time(vector, "reconnect_grace"), time(vector, "margin"));
      assertEquals(time(vector, "until"), session.until());
      for (JsonNode pong : vector.get("pongs")) {
        session.pong(time(pong, "sent"), time(pong, "at"));
        assertEquals(time(pong, "until"), session.until());
      }
    });
  }

  @TestFactory
  Stream<DynamicTest> pingIntervals() throws IOException {
    return each("ping_intervals", vector -> assertEquals(
        time(vector, "interval"),
        SessionValidity.pingInterval(time(vector, "ttl"), time(vector, "shortest_lease"), time(vector, "valid_for"))));
  }
}
