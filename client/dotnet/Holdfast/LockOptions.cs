// SPDX-License-Identifier: Apache-2.0

namespace Holdfast;

/// <summary>The options of an acquire. A null property takes the client's or the daemon's default.</summary>
public sealed record LockOptions
{
    /// <summary>Takes a read lock, which other readers can hold too.</summary>
    public bool Shared { get; init; }

    /// <summary>How long the store keeps the lock without a renewal: at least 100 ms, by default 30 s.</summary>
    public TimeSpan? Lease { get; init; }

    /// <summary>The lock is lost after this time, by default 3 minutes. <see cref="Timeout.InfiniteTimeSpan"/> or zero: no limit.</summary>
    public TimeSpan? MaxHold { get; init; }

    /// <summary>The key stays locked this long after the grant, even if it is released earlier. At most 24 h.</summary>
    public TimeSpan? MinHold { get; init; }

    /// <summary>The lock is lost unless its holder sends a progress heartbeat at least this often. At least 100 ms.</summary>
    public TimeSpan? HeartbeatTimeout { get; init; }

    /// <summary>True serves waiters in order of arrival across daemons. False lets a new request take a free key first.</summary>
    public bool? Fifo { get; init; }

    /// <summary>A description for operators, of at most 1,024 bytes.</summary>
    public string? Note { get; init; }

    /// <summary>Re-enters as the owner of another handle, also from another process. It is a secret.</summary>
    public string? Owner { get; init; }

    /// <summary>Ignores enclosing scoped blocks and loans, and waits like any other owner. For work that they start but do not await.</summary>
    public bool Independent { get; init; }

    /// <summary>Leaves out the values, because the owner is a secret.</summary>
    public override string ToString() => nameof(LockOptions);
}
