// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.lang.StackWalker.StackFrame;

/** Where the application called a {@link HoldfastClient}. */
record CallSite(StackFrame frame) {
  private static final StackWalker STACK = StackWalker.getInstance();

  static CallSite current() {
    return STACK.walk(frames -> frames.skip(1)
        .filter(frame -> !frame.getClassName().equals(HoldfastClient.class.getName()))
        .findFirst()
        .map(CallSite::new)
        .orElse(null));
  }

  /** Whether the method is among the present callers. One that is making the same call again is a later run of it. */
  boolean isRunning() {
    return STACK.walk(frames -> frames.anyMatch(other -> other.getClassName().equals(frame.getClassName())
        && other.getMethodName().equals(frame.getMethodName())
        && other.getByteCodeIndex() != frame.getByteCodeIndex()));
  }
}
