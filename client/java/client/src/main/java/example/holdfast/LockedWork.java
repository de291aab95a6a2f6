// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

/** Work that runs under a lock, and may throw a checked exception. */
@FunctionalInterface
public interface LockedWork<T, E extends Exception> {
  T run(HeldLock lock) throws E;
}
