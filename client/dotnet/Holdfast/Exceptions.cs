// SPDX-License-Identifier: Apache-2.0

namespace Holdfast;

/// <summary>A call to Holdfast failed. Wrong arguments are an <see cref="ArgumentException"/> instead.</summary>
public class HoldfastException(string message, Exception? innerException = null) : Exception(message, innerException);

/// <summary>No daemon, or no store, could serve the call in time. Whether the key is free is unknown.</summary>
public sealed class HoldfastUnavailableException(string message) : HoldfastException(message);

/// <summary>The credentials are missing or were rejected.</summary>
public sealed class UnauthenticatedException(string message) : HoldfastException(message);

/// <summary>The daemon's policy forbids the call.</summary>
public sealed class PermissionDeniedException(string message) : HoldfastException(message);

/// <summary>The call would have waited for a lock that its own call chain holds.</summary>
public sealed class SelfWaitException(string message) : HoldfastException(message);

/// <summary>A limit or quota of the daemon is reached.</summary>
public sealed class ResourceExhaustedException(string message, TimeSpan? retryAfter = null) : HoldfastException(message)
{
    /// <summary>How long to wait before retrying, if the daemon knows.</summary>
    public TimeSpan? RetryAfter => retryAfter;
}

/// <summary>Another owner held the key until the timeout.</summary>
public class LockBusyException(string key, string? message = null) : HoldfastException(message ?? $"The lock \"{key}\" is busy.")
{
    /// <summary>The key that was busy.</summary>
    public string Key { get; } = key;
}

/// <summary>The wait would have closed a cycle of owners. Release the enclosing lock before retrying.</summary>
public sealed class DeadlockException(string key) : LockBusyException(key, $"Waiting for the lock \"{key}\" would be a deadlock.");

/// <summary>A lock ended without being released. Another owner may hold it now.</summary>
public sealed class LockLostException(string key, LockLossReason reason, string? detail = null, Exception? innerException = null)
    : HoldfastException($"The lock \"{key}\" was lost: {reason}{Explain(reason, detail)}.", innerException)
{
    /// <summary>The key that was lost.</summary>
    public string Key { get; } = key;

    /// <summary>Why it was lost.</summary>
    public LockLossReason Reason { get; } = reason;

    private static string Explain(LockLossReason reason, string? detail) => reason switch
    {
        LockLossReason.MaxHold => " (it reached its max hold: LockOptions.MaxHold or HoldfastOptions.MaxHold, or 3 minutes if neither is set)",
        LockLossReason.OtherStore => " (the session resumed at a daemon on another store; all of a client's daemons must share one store)",
        _ => detail is null ? "" : $" ({detail})",
    };
}

/// <summary>Why a lock was lost. The numbers are the protocol's, and a newer daemon can send others.</summary>
public enum LockLossReason
{
    /// <summary>The daemon gave no reason.</summary>
    Unspecified = 0,
    /// <summary>No renewal was confirmed in time.</summary>
    LeaseExpired = 1,
    /// <summary>The lock reached <see cref="LockOptions.MaxHold"/>.</summary>
    MaxHold = 2,
    /// <summary>An operator force-released it, or removed the right to it.</summary>
    Forced = 3,
    /// <summary>The store no longer has it.</summary>
    StoreLostIt = 4,
    /// <summary>Another stream resumed the session.</summary>
    TakenOver = 5,
    /// <summary>The holder missed its <see cref="LockOptions.HeartbeatTimeout"/>.</summary>
    FeedMissed = 6,
    /// <summary>The session ended or expired, or the client was disposed.</summary>
    SessionClosed = 7,
    /// <summary>The daemon reached its drain limit.</summary>
    Drained = 8,
    /// <summary>The session resumed at a daemon on another store.</summary>
    OtherStore = 9,
}
