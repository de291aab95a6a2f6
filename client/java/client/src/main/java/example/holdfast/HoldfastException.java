// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

/** The base class of this library's exceptions. */
public class HoldfastException extends RuntimeException {
  private static final long serialVersionUID = 1L;
  /** If an acquire was refused because its owner holds a key in another mode, the request's field for that key. */
  transient String modeConflictField;
  /** Whether an acquire was refused because its owner's hold of some key is lost but not over yet. */
  transient boolean ownerHasLostHold;

  HoldfastException(String message) {
    super(message);
  }
}
