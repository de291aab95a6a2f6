// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import com.google.protobuf.InvalidProtocolBufferException;
import holdfast.v1.Types;
import holdfast.v1.Types.ErrorReason;
import io.grpc.Metadata;
import io.grpc.Status;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.TimeUnit;

/** Conversions between protocol messages and this library's types. */
final class Wire {
  private static final Metadata.Key<byte[]> ERROR =
      Metadata.Key.of("holdfast-error-bin", Metadata.BINARY_BYTE_MARSHALLER);

  private Wire() {}

  static long nanos(com.google.protobuf.Duration duration) {
    return TimeUnit.SECONDS.toNanos(duration.getSeconds()) + duration.getNanos();
  }

  static com.google.protobuf.Duration duration(long nanos) {
    return com.google.protobuf.Duration.newBuilder()
        .setSeconds(nanos / 1_000_000_000)
        .setNanos((int) (nanos % 1_000_000_000))
        .build();
  }

  static long checkDuration(String name, Duration duration) {
    if (Objects.requireNonNull(duration, name).isNegative()) {
      throw new InvalidArgumentException(name + " must not be negative");
    }
    return Math.min(TimeUnit.NANOSECONDS.convert(duration), BootClock.FOREVER);
  }

  /** Checks a TTL or a reconnect grace. */
  static long checkSessionTime(String name, Duration duration) {
    boolean tooShort = !duration.isZero() && duration.compareTo(Duration.ofSeconds(2)) < 0;
    if (tooShort || duration.compareTo(Duration.ofMinutes(10)) > 0) {
      throw new InvalidArgumentException(name + " must be from 2 seconds to 10 minutes, or zero, not " + duration);
    }
    return duration.toNanos();
  }

  static long checkGrace(Duration grace) {
    return checkSessionTime("reconnect grace", grace);
  }

  /** Rejects what would break the shared stream or change in encoding. The daemon validates the rest. */
  static String checkText(String name, String text, int maxBytes) {
    byte[] bytes = Objects.requireNonNull(text, name).getBytes(StandardCharsets.UTF_8);
    if (bytes.length > maxBytes || !text.equals(new String(bytes, StandardCharsets.UTF_8))) {
      throw new InvalidArgumentException(name + " must be at most " + maxBytes + " bytes of UTF-8");
    }
    return text;
  }

  /** Describes the end of a call. A failure of the transport becomes UNAVAILABLE. */
  static Types.Error error(String address, Status status, Metadata trailers) {
    byte[] detail = trailers.get(ERROR);
    if (detail != null) {
      try {
        return Types.Error.parseFrom(detail);
      } catch (InvalidProtocolBufferException e) {
        // The status still describes the failure.
      }
    }
    Status.Code code = switch (status.getCode()) {
      case OK, INTERNAL, UNKNOWN -> Status.Code.UNAVAILABLE;
      default -> status.getCode();
    };
    String cause = status.getCause() == null ? "" : ": " + status.getCause();
    return Types.Error.newBuilder()
        .setCode(code.value())
        .setMessage("daemon " + address + ": " + Objects.toString(status.getDescription(), "stream ended") + cause)
        .build();
  }

  static boolean endsSession(Types.Error error) {
    return switch (error.getReason()) {
      case ERROR_REASON_SESSION_NOT_FOUND, ERROR_REASON_SESSION_EXPIRED, ERROR_REASON_SESSION_CLOSED,
          ERROR_REASON_TAKEN_OVER -> true;
      default -> false;
    };
  }

  /** Whether a session can outlive a stream that ended so, after or before that stream's {@code opened}. */
  static boolean isBreak(Types.Error error, boolean opened) {
    return switch (error.getReason()) {
      // Without a reason the status can be a proxy's, and says nothing about the session.
      case ERROR_REASON_UNSPECIFIED, ERROR_REASON_SLOW_READER, ERROR_REASON_LIMIT_REACHED -> true;
      default -> !endsSession(error) && switch (Status.fromCodeValue(error.getCode()).getCode()) {
        case UNAVAILABLE, UNAUTHENTICATED -> true;
        case INVALID_ARGUMENT -> false;
        default -> !opened;
      };
    };
  }

  static boolean holdIsGone(Types.Error error) {
    return error.getReason() == ErrorReason.ERROR_REASON_LEASE_EXPIRED
        || error.getReason() == ErrorReason.ERROR_REASON_NOT_OWNER;
  }

  /** A cluster refuses the keys of a shard that it cannot reach. */
  static boolean missedStore(Types.Error error) {
    return error.getReason() == ErrorReason.ERROR_REASON_STORE_UNREACHABLE
        || error.getReason() == ErrorReason.ERROR_REASON_STORE_REFUSED;
  }

  /** {@code cause} is what failed in this process, or null. */
  static HoldfastException exception(Types.Error error, Throwable cause) {
    return exception(error).causedBy(cause);
  }

  static HoldfastException exception(Types.Error error) {
    HoldfastException failure = classify(error);
    failure.error = error;
    failure.refusal = error.getReasonValue() != 0;
    return failure;
  }

  private static HoldfastException classify(Types.Error error) {
    String message = error.getMessage();
    if (endsSession(error)) {
      return new UnavailableException(message);
    }
    return switch (Status.fromCodeValue(error.getCode()).getCode()) {
      case INVALID_ARGUMENT -> new InvalidArgumentException(message);
      case UNAUTHENTICATED -> new UnauthenticatedException(message);
      case PERMISSION_DENIED -> new PermissionDeniedException(message);
      case RESOURCE_EXHAUSTED -> new ResourceExhaustedException(
          message, error.hasRetryAfter() ? Duration.ofNanos(nanos(error.getRetryAfter())) : null);
      case UNAVAILABLE, DEADLINE_EXCEEDED, ABORTED, CANCELLED -> new UnavailableException(message);
      default -> switch (error.getReason()) {
        case ERROR_REASON_UPGRADE_REFUSED -> modeConflict(new SelfWaitException(message), error);
        case ERROR_REASON_MODE_MISMATCH -> modeConflict(new InvalidArgumentException(message), error);
        case ERROR_REASON_LEASE_EXPIRED -> lostHold(new HoldfastException(message));
        case ERROR_REASON_LIMIT_MISMATCH -> new InvalidArgumentException(message);
        default -> new HoldfastException(message);
      };
    };
  }

  private static HoldfastException lostHold(HoldfastException failure) {
    failure.ownerHasLostHold = true;
    return failure;
  }

  private static HoldfastException modeConflict(HoldfastException failure, Types.Error error) {
    failure.modeConflictField = error.getField();
    return failure;
  }
}
