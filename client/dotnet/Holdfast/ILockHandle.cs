// SPDX-License-Identifier: Apache-2.0

namespace Holdfast;

/// <summary>
/// A held lock, permit or leadership. It is thread-safe. Until it is disposed it counts as running work: neither garbage
/// collection nor disposing the client frees its key. Disposal never throws; <c>DisposeAsync</c> waits for the daemon, and
/// <c>Dispose</c> releases in the background.
/// </summary>
public interface ILockHandle : IAsyncDisposable, IDisposable
{
    /// <summary>The key, or the first of several.</summary>
    string Key { get; }

    /// <summary>Increases with each new ownership of <see cref="Key"/>. The protected resource should reject lower ones. A permit's is only an id.</summary>
    long FencingToken { get; }

    /// <summary>The token of each key.</summary>
    IReadOnlyDictionary<string, long> FencingTokens { get; }

    /// <summary>Whether the lock can still be relied on. It reads the clock and does no I/O, so it is right after any stall.</summary>
    bool IsHeld { get; }

    /// <summary>Cancelled when the lock is lost, from a thread outside the pool. A release does not cancel it.</summary>
    CancellationToken Lost { get; }

    /// <summary>Why the lock was lost, or null.</summary>
    LockLossReason? LossReason { get; }

    /// <summary>Throws <see cref="LockLostException"/> after a loss, and <see cref="ObjectDisposedException"/> after a release.</summary>
    void ThrowIfLost();

    /// <summary>Returns the secret for <see cref="LockOptions.Owner"/>. It is a method so that loggers and serializers skip it.</summary>
    string GetOwner();

    /// <summary>Returns another handle of the same lock, without I/O. The key is released with the last handle.</summary>
    /// <exception cref="LockLostException">The lock is lost.</exception>
    ILockHandle Reenter();

    /// <summary>
    /// Lends the lock to a call. Acquires of its keys through the same client inside <paramref name="work"/> re-enter it, one at a
    /// time for each key. Completes when the work has ended and the last of them is released.
    /// </summary>
    /// <exception cref="LockLostException">The lock is already lost.</exception>
    Task LendAsync(Func<Task> work);

    /// <inheritdoc cref="LendAsync(Func{Task})"/>
    Task<T> LendAsync<T>(Func<Task<T>> work);

    /// <summary>Reports progress, which restarts <see cref="LockOptions.HeartbeatTimeout"/>.</summary>
    /// <exception cref="LockLostException">The lock is lost.</exception>
    Task HeartbeatAsync(CancellationToken cancellationToken = default);

    /// <summary>Releases the lock. Later calls do nothing. Cancelling ends only the wait for the daemon's response.</summary>
    /// <exception cref="LockLostException">The lock was lost before.</exception>
    Task ReleaseAsync(CancellationToken cancellationToken = default);
}
