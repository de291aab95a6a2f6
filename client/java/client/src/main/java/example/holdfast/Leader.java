// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

/** An election's leader: the value that it published, and the fencing token of its term. */
public record Leader(String value, long token) {}
