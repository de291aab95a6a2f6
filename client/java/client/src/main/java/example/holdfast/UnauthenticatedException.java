// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

/** The credentials are missing or were rejected. */
public final class UnauthenticatedException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  public UnauthenticatedException(String message) {
    super(message);
  }
}
