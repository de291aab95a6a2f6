// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

/** A lock ended without being released. Another owner may hold it now. */
public final class LockLostException extends HoldfastException {
  private static final long serialVersionUID = 1L;
  private final String key;
  private final LossReason reason;
  private final boolean keyKept;

  public LockLostException(String key, LossReason reason, String detail) {
    this(key, reason, detail, false);
  }

  LockLostException(String key, LossReason reason, String detail, boolean keyKept) {
    super("lock '" + key + "' was lost: " + reason + (detail.isEmpty() ? "" : " (" + detail + ")"));
    this.key = key;
    this.reason = reason;
    this.keyKept = keyKept;
  }

  public String key() {
    return key;
  }

  public LossReason reason() {
    return reason;
  }

  /** Whether the client was closed and kept the key for this scoped work, so that no other owner has had it. */
  public boolean isKeyKept() {
    return keyKept;
  }
}
