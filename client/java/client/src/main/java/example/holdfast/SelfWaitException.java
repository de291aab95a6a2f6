// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

/** The caller would wait for itself, as when a reader asks for the write lock. */
public final class SelfWaitException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  public SelfWaitException(String message) {
    super(message);
  }
}
