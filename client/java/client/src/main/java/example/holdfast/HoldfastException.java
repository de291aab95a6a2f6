// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Types;

/** The base class of this library's exceptions. */
public class HoldfastException extends RuntimeException {
  private static final long serialVersionUID = 1L;
  /** If an acquire was refused because its owner holds a key in another mode, the request's field for that key. */
  transient String modeConflictField;
  /** Whether an acquire was refused because its owner's hold of some key is lost but not over yet. */
  transient boolean ownerHasLostHold;
  /** Whether a daemon gave the reason, as opposed to being absent. */
  transient boolean refusal;
  /** What the daemon or gRPC reported. It is empty for a failure that the library found. */
  transient Types.Error error = Types.Error.getDefaultInstance();

  HoldfastException(String message) {
    super(message);
  }

  /** {@code cause} may be null. */
  HoldfastException causedBy(Throwable cause) {
    initCause(cause);
    return this;
  }
}
