// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

/** The base class of this library's exceptions. */
public class HoldfastException extends RuntimeException {
  private static final long serialVersionUID = 1L;

  HoldfastException(String message) {
    super(message);
  }
}
