// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

/** The request or the configuration is wrong. */
public final class InvalidArgumentException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  public InvalidArgumentException(String message) {
    super(message);
  }
}
