// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Requests.AcquireAllRequest;
import holdfast.v1.Requests.AcquireAllResponse;
import holdfast.v1.Requests.AcquireRequest;
import holdfast.v1.Requests.AcquireResponse;
import holdfast.v1.Requests.KeyAndMode;
import holdfast.v1.Session.SessionCommand;
import holdfast.v1.Session.SessionReply;
import holdfast.v1.Types.Holder;
import holdfast.v1.Types.NotAcquiredReason;
import java.util.List;
import java.util.concurrent.TimeUnit;

/** A validated request for one or more keys. {@code terms} holds the fields that all keys share. */
record LockRequest(List<String> keys, AcquireRequest terms) {
  static final long MAX_WAIT = TimeUnit.HOURS.toNanos(24);
  static final int MAX_KEY_BYTES = 512;
  private static final int MAX_KEYS = 16;

  static LockRequest of(String namespace, List<String> keys, LockOptions options) {
    if (keys.isEmpty() || keys.size() > MAX_KEYS) {
      throw new InvalidArgumentException("a lock needs 1 to " + MAX_KEYS + " keys");
    }
    keys.forEach(key -> Wire.checkText("key", key, MAX_KEY_BYTES));
    AcquireRequest.Builder terms = options.template.toBuilder().setNamespace(namespace);
    if (terms.getTraceparent().isEmpty()) {
      terms.setTraceparent(Tracing.traceparent());
    }
    return new LockRequest(List.copyOf(keys), terms.build());
  }

  SessionCommand.Builder command(String id, long wait, long waitedBefore) {
    if (keys.size() > 1) {
      return SessionCommand.newBuilder().setAcquireAll(all().setCommandId(id).setWait(Wire.duration(wait)));
    }
    AcquireRequest.Builder one = terms.toBuilder().setKey(keys.get(0)).setCommandId(id).setWait(Wire.duration(wait));
    if (waitedBefore > 0) {
      one.setWaitedBefore(Wire.duration(Math.min(waitedBefore, MAX_WAIT)));
    }
    return SessionCommand.newBuilder().setAcquire(one);
  }

  private AcquireAllRequest.Builder all() {
    AcquireAllRequest.Builder all = AcquireAllRequest.newBuilder()
        .setNamespace(terms.getNamespace())
        .setOwner(terms.getOwner())
        .setMinHold(terms.getMinHold())
        .setFeed(terms.getFeed())
        .setOrdering(terms.getOrdering())
        .setNote(terms.getNote())
        .setTraceparent(terms.getTraceparent());
    if (terms.hasLease()) {
      all.setLease(terms.getLease());
    }
    if (terms.hasMaxHold()) {
      all.setMaxHold(terms.getMaxHold());
    }
    for (String key : keys) {
      all.addKeys(KeyAndMode.newBuilder().setKey(key).setMode(terms.getMode()).setLimit(terms.getLimit()));
    }
    return all;
  }

  LockBusyException busy(SessionReply reply) {
    AcquireResponse one = reply.getAcquire();
    AcquireAllResponse all = reply.getAcquireAll();
    return reply.hasAcquire()
        ? busy(keys.get(0), one.getReason(), one.getHoldersList())
        : busy(all.getBusyKey(), all.getReason(), all.getHoldersList());
  }

  private static LockBusyException busy(String key, NotAcquiredReason reason, List<Holder> holders) {
    if (reason == NotAcquiredReason.NOT_ACQUIRED_REASON_DEADLOCK) {
      return new LockBusyException("waiting for lock '" + key + "' would deadlock", true);
    }
    String note = holders.isEmpty() ? "" : holders.get(0).getNote();
    return new LockBusyException("lock '" + key + "' is busy" + (note.isEmpty() ? "" : ": " + note), false);
  }
}
