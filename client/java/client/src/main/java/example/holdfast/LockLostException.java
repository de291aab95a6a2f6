// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

/** A lock ended without being released. Another owner may hold it now. */
public final class LockLostException extends HoldfastException {
  private static final long serialVersionUID = 1L;
  private final String key;
  private final LossReason reason;

  LockLostException(String key, LossReason reason, String detail) {
    super("lock '" + key + "' was lost: " + reason + (detail.isEmpty() ? "" : " (" + detail + ")"));
    this.key = key;
    this.reason = reason;
  }

  public String key() {
    return key;
  }

  public LossReason reason() {
    return reason;
  }
}
