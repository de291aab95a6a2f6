// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Requests;
import holdfast.v1.Types;
import java.time.Duration;
import java.util.List;

/**
 * A snapshot of a key. It can be outdated when it arrives, so it cannot replace a lock.
 *
 * @param locked whether the key has a holder, or a minimum hold or release delay keeps it
 * @param holders at most 1,000
 * @param waiters at most 100, next first
 * @param holderCount including those that are not listed
 * @param waiterCount including those that are not listed
 */
public record KeyState(boolean locked, List<Holder> holders, List<Waiter> waiters, int holderCount, int waiterCount) {
  /** The way in which a key is held. */
  public enum Mode { EXCLUSIVE, SHARED, PERMIT }

  /** Who holds the key. In an election it is the leader, and the note is its value. */
  public record Holder(String note, long token, Mode mode, Duration heldFor, Duration expiresIn, Client client) {}

  /** Who waits for the key. In an election it is a candidate, and the note is its value. */
  public record Waiter(String note, Mode mode, Duration waitingFor, Client client) {}

  /** What a client reports about itself. What is not known is empty or zero. */
  public record Client(String name, String host, long pid) {}

  static KeyState of(Requests.KeyState state) {
    return new KeyState(
        !state.getFree(),
        state.getHoldersList().stream().map(KeyState::holder).toList(),
        state.getWaitersList().stream().map(KeyState::waiter).toList(),
        Math.max(state.getHolderCount(), state.getHoldersCount()),
        Math.max(state.getQueueLength(), state.getWaitersCount()));
  }

  private static Holder holder(Types.Holder holder) {
    return new Holder(holder.getNote(), holder.getFencingToken(), mode(holder.getMode()),
        duration(holder.getHeldFor()), duration(holder.getExpiresIn()),
        holder.hasClient() ? client(holder.getClient()) : new Client(holder.getClientName(), "", 0));
  }

  private static Waiter waiter(Types.WaiterInLine waiter) {
    return new Waiter(
        waiter.getNote(), mode(waiter.getMode()), duration(waiter.getWaitingFor()), client(waiter.getClient()));
  }

  private static Client client(Types.ClientInfo client) {
    return new Client(client.getName(), client.getHost(), Integer.toUnsignedLong(client.getPid()));
  }

  private static Mode mode(Types.Mode mode) {
    return switch (mode) {
      case MODE_SHARED -> Mode.SHARED;
      case MODE_PERMIT -> Mode.PERMIT;
      default -> Mode.EXCLUSIVE;
    };
  }

  private static Duration duration(com.google.protobuf.Duration duration) {
    return Duration.ofSeconds(duration.getSeconds(), duration.getNanos());
  }
}
