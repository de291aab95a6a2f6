// SPDX-License-Identifier: Apache-2.0

namespace Holdfast;

/// <summary>A lock that outlives its client and its process. It ends with a release, its lease or its max hold. It is thread-safe.</summary>
public interface ISessionlessLock
{
    /// <summary>The locked key.</summary>
    string Key { get; }

    /// <inheritdoc cref="ILockHandle.FencingToken"/>
    long FencingToken { get; }

    /// <summary>Whether this object's grant or last renewal is still valid. A restored lock is not held until it is renewed.</summary>
    bool IsHeld { get; }

    /// <summary>Returns a text from which any Holdfast library restores the lock. It is a secret.</summary>
    string Serialize();

    /// <summary>Extends the lease to this long from now, by default that of the acquire, but never past the max hold.</summary>
    /// <exception cref="LockLostException">The lock has ended.</exception>
    Task RenewAsync(TimeSpan? lease = null, CancellationToken cancellationToken = default);

    /// <summary>Releases the lock. After an outage, call it again or let the lease end.</summary>
    /// <exception cref="LockLostException">The lock had ended before.</exception>
    Task ReleaseAsync(CancellationToken cancellationToken = default);
}
