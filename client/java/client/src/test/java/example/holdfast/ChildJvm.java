// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;

/** Runs a program with the tests' class path, and asserts that it succeeds. */
final class ChildJvm {
  private ChildJvm() {}

  static void run(Path folder, String... arguments) throws IOException, InterruptedException {
    runWith(System.getProperty("java.class.path"), folder, arguments);
  }

  static void runWith(String classPath, Path folder, String... arguments) throws IOException, InterruptedException {
    List<String> command = new ArrayList<>(List.of(System.getProperty("java.home") + "/bin/java",
        "-XX:TieredStopAtLevel=1", "-cp", classPath));
    command.addAll(List.of(arguments));
    Path log = folder.resolve("child.log");
    Process child = new ProcessBuilder(command).redirectErrorStream(true).redirectOutput(log.toFile()).start();
    try {
      assertTrue(child.waitFor(80, TimeUnit.SECONDS), Files.readString(log));
      assertEquals(0, child.exitValue(), Files.readString(log));
    } finally {
      child.destroyForcibly();
    }
  }
}
