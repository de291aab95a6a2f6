// SPDX-License-Identifier: Apache-2.0

package example.holdfast.junit;

import example.holdfast.HoldfastClient;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;

/**
 * Injects a {@link TestServer} and its {@link HoldfastClient} as parameters.
 *
 * <pre>{@code
 * @ExtendWith(HoldfastExtension.class)
 * class OrdersTest {
 *   @Test
 *   void skipsABusyOrder(TestServer server, HoldfastClient client) { ... }
 * }
 * }</pre>
 *
 * <p>Each test has its own server, from its constructor and {@code @BeforeEach} methods to its {@code @AfterEach}
 * methods, so tests can run in parallel. A server that a {@code @BeforeAll} method asks for is shared by the tests of
 * that class instead. So is a constructor's under {@code PER_CLASS}, or before JUnit 5.12.
 */
public final class HoldfastExtension implements ParameterResolver {
  private static final ExtensionContext.Namespace NAMESPACE =
      ExtensionContext.Namespace.create(HoldfastExtension.class);

  private final TestServer.Builder builder;

  public HoldfastExtension() {
    this(TestServer.builder());
  }

  /** For {@code @RegisterExtension}. */
  public HoldfastExtension(TestServer.Builder builder) {
    this.builder = builder;
  }

  @Override
  public ExtensionContextScope getTestInstantiationExtensionContextScope(ExtensionContext root) {
    return ExtensionContextScope.TEST_METHOD;
  }

  @Override
  public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
    Class<?> type = parameter.getParameter().getType();
    return type == TestServer.class || type == HoldfastClient.class;
  }

  @Override
  public Object resolveParameter(ParameterContext parameter, ExtensionContext context) {
    TestServer server = context.getStore(NAMESPACE)
        .getOrComputeIfAbsent(this, key -> new Resource(builder.start()), Resource.class)
        .server();
    return parameter.getParameter().getType() == TestServer.class ? server : server.client();
  }

  /** JUnit closes a CloseableResource up to 5.12, and prefers an AutoCloseable from 5.13. */
  private record Resource(TestServer server) implements ExtensionContext.Store.CloseableResource, AutoCloseable {
    @Override
    public void close() {
      server.close();
    }
  }
}
