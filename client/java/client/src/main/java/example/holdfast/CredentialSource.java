// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.io.IOException;
import java.io.InputStream;

/** A PEM file or a bearer token that need not be on disk. It is read for each use, on any thread, so it can rotate. */
@FunctionalInterface
public interface CredentialSource {
  /** Returns a new stream of the content, which the client closes. It must not block for long. */
  InputStream open() throws IOException;
}
