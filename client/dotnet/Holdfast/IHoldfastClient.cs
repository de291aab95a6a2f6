// SPDX-License-Identifier: Apache-2.0

namespace Holdfast;

/// <summary>
/// Distributed locks, semaphores and elections. It is thread-safe. An outage is a <see cref="HoldfastUnavailableException"/>,
/// and an acquire that fails or is cancelled holds nothing.
/// </summary>
public interface IHoldfastClient
{
    /// <summary>Waits for a lock, by default without limit. The lock is lost after 3 minutes unless <see cref="LockOptions.MaxHold"/> is set.</summary>
    /// <exception cref="LockBusyException">The key was busy until the timeout.</exception>
    Task<ILockHandle> AcquireAsync(
        string key, TimeSpan? timeout = null, LockOptions? options = null, CancellationToken cancellationToken = default);

    /// <summary>Returns a lock, or null if the key was busy until the timeout, which is zero by default. An outage or a deadlock throws.</summary>
    Task<ILockHandle?> TryAcquireAsync(
        string key, TimeSpan timeout = default, LockOptions? options = null, CancellationToken cancellationToken = default);

    /// <summary>Waits for 1 to 16 keys, all or none, without deadlock in any order. The lock is lost if any of its keys is.</summary>
    /// <exception cref="LockBusyException">The key was busy until the timeout.</exception>
    Task<ILockHandle> AcquireAllAsync(
        IEnumerable<string> keys, TimeSpan? timeout = null, LockOptions? options = null, CancellationToken cancellationToken = default);

    /// <summary>Like <see cref="AcquireAllAsync"/>, but returns null if a key was busy until the timeout.</summary>
    Task<ILockHandle?> TryAcquireAllAsync(
        IEnumerable<string> keys, TimeSpan timeout = default, LockOptions? options = null, CancellationToken cancellationToken = default);

    /// <summary>
    /// Runs work under a lock and releases it. The work's token is cancelled by the caller's or by a loss. An acquire of the same
    /// key inside the work throws <see cref="SelfWaitException"/>, unless the lock is lent to it.
    /// </summary>
    /// <exception cref="LockBusyException">The key was busy until the timeout.</exception>
    /// <exception cref="LockLostException">The lock was lost. If the work threw, that is the inner exception.</exception>
    Task<T> WithLockAsync<T>(
        string key, Func<ILockHandle, CancellationToken, Task<T>> work,
        TimeSpan? timeout = null, LockOptions? options = null, CancellationToken cancellationToken = default);

    /// <inheritdoc cref="WithLockAsync{T}"/>
    Task WithLockAsync(
        string key, Func<ILockHandle, CancellationToken, Task> work,
        TimeSpan? timeout = null, LockOptions? options = null, CancellationToken cancellationToken = default);

    /// <summary>Returns a semaphore with 1 to 1,000 permits, without I/O. All its users must give the same number.</summary>
    ISemaphore CreateSemaphore(string key, int permits, LockOptions? options = null);

    /// <summary>Waits to lead an election, in order of arrival, and publishes the value. A term has no max hold. Dispose it to resign.</summary>
    Task<ILockHandle> CampaignAsync(
        string election, string value, LockOptions? options = null, CancellationToken cancellationToken = default);

    /// <summary>
    /// Campaigns, and runs work while this process leads. The work's token is cancelled when the term is lost or released; the loop
    /// then waits for the work and campaigns again, through outages of any length. It resigns and ends when the work returns or
    /// throws during its term, when it is cancelled, or on an error that no retry would fix.
    /// </summary>
    Task<T> LeadAsync<T>(
        string election, string value, Func<ILockHandle, CancellationToken, Task<T>> work,
        LockOptions? options = null, CancellationToken cancellationToken = default);

    /// <inheritdoc cref="LeadAsync{T}"/>
    Task LeadAsync(
        string election, string value, Func<ILockHandle, CancellationToken, Task> work,
        LockOptions? options = null, CancellationToken cancellationToken = default);

    /// <summary>Yields the current leader and each change, with null for none. It reconnects after an outage, and can miss terms meanwhile.</summary>
    IAsyncEnumerable<Leader?> ObserveAsync(string election, CancellationToken cancellationToken = default);

    /// <summary>Returns a key's holders and waiters, and changes nothing.</summary>
    Task<LockState> InspectAsync(string key, CancellationToken cancellationToken = default);

    /// <summary>Waits for a lock that another process can take over. Nothing renews or releases it automatically.</summary>
    /// <exception cref="LockBusyException">The key was busy until the timeout.</exception>
    Task<ISessionlessLock> AcquireSessionlessAsync(
        string key, TimeSpan? timeout = null, LockOptions? options = null, CancellationToken cancellationToken = default);

    /// <summary>Like <see cref="AcquireSessionlessAsync"/>, but returns null if the key was busy until the timeout.</summary>
    Task<ISessionlessLock?> TryAcquireSessionlessAsync(
        string key, TimeSpan timeout = default, LockOptions? options = null, CancellationToken cancellationToken = default);

    /// <summary>Returns the lock that <see cref="ISessionlessLock.Serialize"/> wrote in any Holdfast library, without I/O.</summary>
    ISessionlessLock Restore(string serialized);

    /// <summary>Asks each daemon at most once, and throws <see cref="HoldfastUnavailableException"/> if none is ready to grant locks.</summary>
    Task CheckHealthAsync(CancellationToken cancellationToken = default);
}
