// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

/** No daemon, or no store, could serve the request in time. */
public final class UnavailableException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  public UnavailableException(String message) {
    super(message);
  }
}
