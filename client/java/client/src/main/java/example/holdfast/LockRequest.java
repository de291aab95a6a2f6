// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Requests.AcquireAllRequest;
import holdfast.v1.Requests.AcquireAllResponse;
import holdfast.v1.Requests.AcquireRequest;
import holdfast.v1.Requests.AcquireResponse;
import holdfast.v1.Requests.KeyAndMode;
import holdfast.v1.Session.SessionCommand;
import holdfast.v1.Session.SessionReply;
import holdfast.v1.Types.ClientInfo;
import holdfast.v1.Types.Holder;
import holdfast.v1.Types.Mode;
import holdfast.v1.Types.NotAcquiredReason;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.TimeUnit;

/**
 * A validated request for one or more keys. {@code terms} holds the fields that all keys share. A {@code scoped} lock
 * has work running under it from the grant to the release.
 */
record LockRequest(List<String> keys, AcquireRequest terms, boolean scoped) {
  static final long MAX_WAIT = TimeUnit.HOURS.toNanos(24);
  static final int MAX_KEY_BYTES = 512;
  private static final int MAX_KEYS = 16;
  private static final int MAX_PERMITS = 1000;
  private static final long MIN_INTERVAL = TimeUnit.MILLISECONDS.toNanos(100);
  private static final long MAX_MIN_HOLD = TimeUnit.HOURS.toNanos(24);

  static LockRequest of(String namespace, List<String> keys, LockOptions options, boolean scoped) {
    if (keys.isEmpty() || keys.size() > MAX_KEYS) {
      throw new InvalidArgumentException("a lock needs 1 to " + MAX_KEYS + " keys");
    }
    keys.forEach(LockRequest::checkKey);
    if (keys.size() > 1 && Set.copyOf(keys).size() < keys.size()) {
      throw new InvalidArgumentException("the keys " + keys + " are not all different");
    }
    checkRanges(options.template);
    AcquireRequest.Builder terms = options.template.toBuilder().setNamespace(namespace);
    if (terms.getTraceparent().isEmpty()) {
      terms.setTraceparent(Tracing.traceparent());
    }
    return new LockRequest(List.copyOf(keys), terms.build(), scoped);
  }

  /** The daemon checks these too, but it does not see a local reentry. */
  private static void checkRanges(AcquireRequest terms) {
    if (terms.getMode() == Mode.MODE_PERMIT) {
      checkPermits(terms.getLimit());
    }
    if (terms.hasLease()) {
      checkLease(Wire.nanos(terms.getLease()));
    }
    if (Wire.nanos(terms.getFeed()) > 0 && Wire.nanos(terms.getFeed()) < MIN_INTERVAL) {
      throw new InvalidArgumentException("heartbeat must be zero or at least 100 ms");
    }
    if (Wire.nanos(terms.getMinHold()) > MAX_MIN_HOLD) {
      throw new InvalidArgumentException("min hold must be at most 24 hours");
    }
  }

  static String checkKey(String key) {
    if (Objects.requireNonNull(key, "key").isEmpty()) {
      throw new InvalidArgumentException("a key must not be empty");
    }
    return Wire.checkText("key", key, MAX_KEY_BYTES);
  }

  static long checkLease(long lease) {
    if (lease < MIN_INTERVAL) {
      throw new InvalidArgumentException("lease must be at least 100 ms");
    }
    return lease;
  }

  static int checkPermits(int permits) {
    if (permits < 1 || permits > MAX_PERMITS) {
      throw new InvalidArgumentException("a semaphore has 1 to " + MAX_PERMITS + " permits, not " + permits);
    }
    return permits;
  }

  /** An empty owner asks for a new one. */
  LockRequest withOwner(String owner) {
    return new LockRequest(keys, terms.toBuilder().setOwner(owner).build(), scoped);
  }

  /** Whether the failure says that the owner holds this key in a mode that excludes the requested one. */
  boolean isModeConflict(Throwable failure, String key) {
    String field = keys.size() == 1 ? "mode" : "keys[" + keys.indexOf(key) + "].mode";
    return failure instanceof HoldfastException e && field.equals(e.modeConflictField);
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
    Holder holder = holders.isEmpty() ? Holder.getDefaultInstance() : holders.get(0);
    String note = holder.getNote().isEmpty() ? "" : ": " + holder.getNote();
    String client = holder.hasClient() ? ", held by " + describe(holder.getClient()) : "";
    return new LockBusyException("lock '" + key + "' is busy" + note + client, false);
  }

  private static String describe(ClientInfo client) {
    return "client '" + client.getName() + "' on " + client.getHost()
        + (client.getPid() == 0 ? "" : ", pid " + Integer.toUnsignedString(client.getPid()))
        + ", identity " + client.getPrincipal() + ", daemon " + client.getDaemonId();
  }
}
