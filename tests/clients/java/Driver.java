// SPDX-License-Identifier: Apache-2.0

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import example.holdfast.ClientBuilder;
import example.holdfast.HeldLock;
import example.holdfast.HoldfastClient;
import example.holdfast.HoldfastException;
import example.holdfast.InvalidArgumentException;
import example.holdfast.KeyState;
import example.holdfast.LeaderObserver;
import example.holdfast.LockBusyException;
import example.holdfast.LockLostException;
import example.holdfast.LockOptions;
import example.holdfast.PermissionDeniedException;
import example.holdfast.ResourceExhaustedException;
import example.holdfast.SelfWaitException;
import example.holdfast.SessionlessLock;
import example.holdfast.UnauthenticatedException;
import example.holdfast.UnavailableException;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.stream.IntStream;
import java.util.stream.Stream;

/** Exposes the Java library to the shared suite; see ../README.md. */
public final class Driver {
  private static final ObjectMapper JSON = new ObjectMapper();
  private static final Executor NEW_THREAD = task -> new Thread(task).start();
  private static final Map<String, HoldfastClient> CLIENTS = new ConcurrentHashMap<>();
  private static final Map<String, HeldLock> LOCKS = new ConcurrentHashMap<>();
  private static final Map<String, Block> BLOCKS = new ConcurrentHashMap<>();
  private static final Map<String, SessionlessLock> SESSIONLESS = new ConcurrentHashMap<>();
  private static final Map<String, Loop> LOOPS = new ConcurrentHashMap<>();
  private static final Map<Class<?>, String> ERRORS = Map.of(
      LockBusyException.class, "busy",
      LockLostException.class, "lost",
      UnavailableException.class, "unavailable",
      InvalidArgumentException.class, "invalid_argument",
      InterruptedException.class, "cancelled",
      SelfWaitException.class, "self_wait",
      UnauthenticatedException.class, "unauthenticated",
      PermissionDeniedException.class, "permission_denied",
      ResourceExhaustedException.class, "resource_exhausted");

  /** A running scoped block, which executes its steps until it gets {@code LEAVE}. */
  private record Block(HoldfastClient client, BlockingQueue<Runnable> steps, CompletableFuture<Object> result) {
    static final Runnable LEAVE = () -> { };
  }

  /** A running leader loop. */
  private static final class Loop {
    final Thread caller = Thread.currentThread();
    volatile HeldLock term;
    private int started;
    private int running;
    private List<Long> tokens = List.of();
    private boolean stopping;
    private Boolean fails; // null until the work may end

    synchronized Object work(HeldLock leadership) {
      term = leadership;
      started++;
      running++;
      tokens = leadership.tokens();
      stopping = false;
      fails = null;
      while (fails == null) {
        try {
          wait();
        } catch (InterruptedException e) {
          stopping = true;
        }
      }
      running--;
      if (fails) {
        throw new IllegalStateException("the work failed");
      }
      return null;
    }

    synchronized void finish(boolean fail) {
      fails = fail;
      notifyAll();
    }

    synchronized Map<String, Object> term() {
      return Map.of("started", started, "running", running, "tokens", tokens, "stopping", stopping);
    }
  }

  private final JsonNode request;
  private final Map<String, Object> response = new HashMap<>();
  private final HoldfastClient client;
  private LockOptions options = LockOptions.defaults();

  private Driver(JsonNode request) {
    this.request = request;
    client = CLIENTS.get(text("client"));
  }

  public static void main(String[] args) throws IOException {
    BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String line = in.readLine(); line != null; line = in.readLine()) {
      NEW_THREAD.execute(new Driver(JSON.readTree(line))::respond);
    }
    System.exit(0);
  }

  private void respond() {
    try {
      handle();
    } catch (RuntimeException | InterruptedException e) {
      Throwable cause = e instanceof CompletionException ? e.getCause() : e;
      response.put("error", ERRORS.getOrDefault(cause.getClass(), "other"));
      describe(cause);
    }
    response.put("id", request.get("id"));
    System.out.println(JSON.valueToTree(response).toString());
  }

  private void describe(Throwable failure) {
    response.put("message", failure.toString());
    if (failure instanceof LockLostException loss) {
      response.put("reason", loss.reason());
    }
  }

  private void handle() throws InterruptedException {
    HeldLock lock = LOCKS.get(text("lock"));
    ifMillis("wait_ms", wait -> options = options.withWait(wait));
    SessionlessLock sessionless = SESSIONLESS.get(text("lock"));
    switch (text("op")) {
      case "connect" -> connect();
      case "close" -> client.close();
      case "acquire" -> keep(client.acquireAll(List.of(texts("keys")), acquireOptions()));
      case "release" -> release(lock, sessionless);
      case "check" -> response.put("held", sessionless == null ? lock.isHeld() : sessionless.isHeld());
      case "await_loss" -> awaitLoss(lock);
      case "heartbeat" -> lock.heartbeat();
      case "nest" -> nest();
      case "siblings" -> siblings();
      case "burst" -> burst();
      case "crowd" -> crowd();
      case "enter" -> enter();
      case "inside" -> inside();
      case "dispatch" -> dispatch();
      case "campaign" -> keep(client.campaign(text("key"), text("value")));
      case "observe" -> observe();
      case "exit" -> {
        lock.close();
        System.exit(0);
      }
      case "lead" -> {
        Loop loop = new Loop();
        LOOPS.put(text("lock"), loop);
        client.lead(text("key"), text("value"), loop::work);
      }
      case "term" -> response.putAll(LOOPS.getOrDefault(text("lock"), new Loop()).term());
      case "finish" -> LOOPS.get(text("lock")).finish(request.path("fail").asBoolean());
      case "resign" -> LOOPS.get(text("lock")).term.close();
      case "cancel" -> LOOPS.get(text("lock")).caller.interrupt();
      case "inspect" -> inspect();
      case "acquire_sessionless" -> keep(client.acquireSessionless(text("key"), acquireOptions()));
      case "restore" -> keep(client.restore(text("handle")));
      case "renew" -> renew(sessionless);
      default -> throw new IllegalArgumentException("unknown op " + text("op"));
    }
  }

  private String text(String name) {
    return request.path(name).asText();
  }

  private String[] texts(String name) {
    return JSON.convertValue(request.get(name), String[].class);
  }

  private void ifSet(String name, Consumer<String> use) {
    if (request.hasNonNull(name)) {
      use.accept(text(name));
    }
  }

  private void ifMillis(String name, Consumer<Duration> use) {
    ifSet(name, value -> use.accept(Duration.ofMillis(Long.parseLong(value))));
  }

  private void connect() {
    ClientBuilder builder = HoldfastClient.builder();
    ifSet("addresses", unused -> builder.addresses(texts("addresses")));
    ifSet("name", builder::name);
    ifSet("namespace", builder::namespace);
    ifMillis("ttl_ms", builder::ttl);
    ifMillis("max_hold_ms", builder::maxHold);
    ifMillis("reconnect_grace_ms", builder::reconnectGrace);
    ifMillis("connect_timeout_ms", builder::connectTimeout);
    ifSet("tls_ca", path -> builder.tlsCa(Path.of(path)));
    ifSet("tls_cert", path -> builder.tlsIdentity(Path.of(path), Path.of(text("tls_key"))));
    ifSet("tls_server_name", builder::tlsServerName);
    ifSet("token", builder::token);
    ifSet("token_file", path -> builder.tokenFile(Path.of(path)));
    builder.backgroundRelease(request.path("background_release").asBoolean());
    builder.releaseOnDisconnect(request.path("release_on_disconnect").asBoolean());
    CLIENTS.put(text("client"), builder.build());
  }

  private LockOptions acquireOptions() {
    options = switch (text("mode")) {
      case "shared" -> options.withShared();
      case "permit" -> options.withPermits(request.path("limit").asInt());
      default -> options;
    };
    ifMillis("lease_ms", value -> options = options.withLease(value));
    ifMillis("max_hold_ms", value -> options = options.withMaxHold(value));
    ifMillis("min_hold_ms", value -> options = options.withMinHold(value));
    ifMillis("heartbeat_ms", value -> options = options.withHeartbeat(value));
    ifSet("cancel_after_us", delay -> CompletableFuture
        .delayedExecutor(Long.parseLong(delay), TimeUnit.MICROSECONDS, Runnable::run)
        .execute(Thread.currentThread()::interrupt));
    return options.withOwner(text("owner")).withNote(text("note"));
  }

  private void inspect() throws InterruptedException {
    KeyState state = client.inspect(text("key"));
    response.put("locked", state.locked());
    response.put("holders", state.holders().stream()
        .map(holder -> Map.of("note", holder.note(), "mode", holder.mode(), "token", holder.token(),
            "name", holder.client().name(), "host", holder.client().host(), "pid", holder.client().pid(),
            "held_ms", holder.heldFor().toMillis(), "expires_ms", holder.expiresIn().toMillis()))
        .toList());
    response.put("waiters", state.waiters().stream()
        .map(waiter -> Map.of("note", waiter.note(), "mode", waiter.mode(), "waited_ms", waiter.waitingFor().toMillis(),
            "name", waiter.client().name(), "host", waiter.client().host(), "pid", waiter.client().pid()))
        .toList());
    response.put("holder_count", state.holderCount());
    response.put("waiter_count", state.waiterCount());
  }

  private void renew(SessionlessLock lock) throws InterruptedException {
    if (request.hasNonNull("lease_ms")) {
      lock.renew(Duration.ofMillis(request.get("lease_ms").asLong()));
    } else {
      lock.renew();
    }
  }

  private void keep(SessionlessLock lock) {
    SESSIONLESS.put(text("lock"), lock);
    response.putAll(Map.of(
        "tokens", List.of(lock.token()), "key", lock.key(), "handle", lock.serialize(), "shown", lock.toString()));
  }

  private void keep(HeldLock lock) {
    LOCKS.put(text("lock"), lock);
    BLOCKS.remove(text("lock"));
    SESSIONLESS.remove(text("lock"));
    response.put("tokens", lock.tokens());
    response.put("owner", lock.owner());
  }

  private void release(HeldLock lock, SessionlessLock sessionless) {
    Block block = BLOCKS.remove(text("lock"));
    if (sessionless != null) {
      sessionless.release();
    } else if (block == null) {
      lock.close();
    } else {
      block.steps.add(Block.LEAVE);
      block.result.join();
    }
  }

  private void awaitLoss(HeldLock lock) {
    CompletableFuture<LockLostException> signalled = new CompletableFuture<>();
    lock.whenLost().thenAccept(loss -> {
      signalled.complete(loss);
      ifMillis("stall_ms", stall -> LockSupport.parkNanos(stall.toNanos()));
    });
    describe(signalled.join());
  }

  private static <T> CompletableFuture<T> call(Executor executor, Callable<T> task) {
    return CompletableFuture.supplyAsync(() -> {
      try {
        return task.call();
      } catch (Exception e) {
        throw new CompletionException(e);
      }
    }, executor);
  }

  private void enter() {
    BlockingQueue<Runnable> steps = new LinkedBlockingQueue<>();
    CompletableFuture<HeldLock> entered = new CompletableFuture<>();
    CompletableFuture<Object> result = call(NEW_THREAD, () -> client.withLock(text("key"), options, lock -> {
      entered.complete(lock);
      for (Runnable step = steps.take(); step != Block.LEAVE; step = steps.take()) {
        step.run();
      }
      return null;
    }));
    CompletableFuture.anyOf(entered, result).join();
    keep(entered.join());
    BLOCKS.put(text("lock"), new Block(client, steps, result));
  }

  private void inside() {
    Block block = BLOCKS.get(text("lock"));
    Callable<List<Long>> nested = () -> block.client.withLock(text("key"), options, HeldLock::tokens);
    response.put("tokens", call(block.steps::add, nested).join());
  }

  private void dispatch() {
    Supplier<Optional<HeldLock>> attempt = request.hasNonNull("limit")
        ? client.semaphore(text("key"), request.get("limit").asInt())::tryAcquire
        : () -> client.tryAcquire(text("key"), options.withoutReentry());
    List<HeldLock> locks =
        Stream.generate(attempt).limit(request.get("count").asInt()).flatMap(Optional::stream).toList();
    response.put("acquired", locks.size());
    locks.forEach(HeldLock::close);
  }

  private void crowd() {
    options = options.withWait(Duration.ofMinutes(10));
    response.put("acquired",
        parallel(i -> client.withLockAsync(text("key"), options, lock -> CompletableFuture.completedFuture(i))).size());
  }

  private void nest() throws InterruptedException {
    try (HeldLock outer = client.acquire(text("key"))) {
      try (HeldLock inner = client.acquire(text("key"))) {
        response.put("tokens", List.of(outer.token(), inner.token()));
      }
      response.put("held", outer.isHeld());
    }
  }

  private <T> List<T> parallel(Function<Integer, CompletableFuture<T>> start) {
    List<CompletableFuture<T>> started = IntStream.range(0, request.get("count").asInt()).boxed().map(start).toList();
    return started.stream().map(CompletableFuture::join).toList();
  }

  private void siblings() throws InterruptedException {
    response.put("results",
        client.withLock(text("key"), parent -> parallel(i -> call(NEW_THREAD, this::sibling))));
  }

  private String sibling() {
    try (HeldLock lock = client.acquire(text("key"), options)) {
      return "acquired";
    } catch (HoldfastException | InterruptedException e) {
      return ERRORS.getOrDefault(e.getClass(), "other");
    }
  }

  private void burst() {
    options = options.withWait(Duration.ofMinutes(1));
    ifMillis("max_hold_ms", value -> options = options.withMaxHold(value));
    List<HeldLock> locks = parallel(i -> client.acquireAsync(text("prefix") + i, options));
    if (request.hasNonNull("max_hold_ms")) {
      response.put("acquired", locks.size());
      locks.forEach(lock -> LOCKS.put(lock.keys().get(0), lock));
    } else {
      response.put("acquired", locks.stream().filter(HeldLock::isHeld).count());
      parallel(i -> locks.get(i).releaseAsync());
    }
  }

  private void observe() throws InterruptedException {
    List<String> values = new ArrayList<>();
    try (LeaderObserver observer = client.observe(text("key"))) {
      while (!values.contains(text("until"))) {
        observer.next().ifPresent(leader -> values.add(leader.value()));
      }
    }
    response.put("values", values);
  }
}
