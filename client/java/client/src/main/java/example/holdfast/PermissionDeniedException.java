// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

/** The access policy forbids the request. */
public final class PermissionDeniedException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  public PermissionDeniedException(String message) {
    super(message);
  }
}
