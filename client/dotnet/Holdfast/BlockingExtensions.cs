// SPDX-License-Identifier: Apache-2.0

using System.Runtime.CompilerServices;
using Holdfast.Locking;
using Holdfast.Runtime;

namespace Holdfast;

/// <summary>
/// Synchronous calls for any <see cref="IHoldfastClient"/> or <see cref="ISemaphore"/>. Work runs on the calling thread. Their
/// I/O needs the thread pool, but their timeouts and tokens do not: with a starved pool an acquire throws
/// <see cref="HoldfastUnavailableException"/> after its timeout or the connect timeout, whichever is longer. On a pool
/// thread it waits up to a minute more while the pool has under 1,000 queued items and may add a thread for each.
/// </summary>
public static class BlockingExtensions
{
    /// <inheritdoc cref="IHoldfastClient.AcquireAsync"/>
    public static ILockHandle Acquire(
        this IHoldfastClient client, string key, TimeSpan? timeout = null, LockOptions? options = null, CancellationToken cancellationToken = default) =>
        Blocking.Acquire(token => client.AcquireAsync(key, timeout, options, token), timeout, ConnectTimeout(client), cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.AcquireAsync"/>
    public static ILockHandle Acquire(this IHoldfastClient client, string key, CancellationToken cancellationToken) =>
        client.Acquire(key, null, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.AcquireAsync"/>
    public static ILockHandle Acquire(this IHoldfastClient client, string key, TimeSpan? timeout, CancellationToken cancellationToken) =>
        client.Acquire(key, timeout, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.TryAcquireAsync"/>
    public static ILockHandle? TryAcquire(
        this IHoldfastClient client, string key, TimeSpan timeout = default, LockOptions? options = null, CancellationToken cancellationToken = default) =>
        Blocking.Acquire(token => client.TryAcquireAsync(key, timeout, options, token), timeout, ConnectTimeout(client), cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.TryAcquireAsync"/>
    public static ILockHandle? TryAcquire(this IHoldfastClient client, string key, CancellationToken cancellationToken) =>
        client.TryAcquire(key, TimeSpan.Zero, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.TryAcquireAsync"/>
    public static ILockHandle? TryAcquire(this IHoldfastClient client, string key, TimeSpan timeout, CancellationToken cancellationToken) =>
        client.TryAcquire(key, timeout, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.WithLockAsync{T}"/>
    public static T WithLock<T>(
        this IHoldfastClient client, string key, Func<ILockHandle, CancellationToken, T> work,
        TimeSpan? timeout = null, LockOptions? options = null, CancellationToken cancellationToken = default) =>
        Run(() => client.Acquire(key, timeout, options, cancellationToken), work, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.WithLockAsync{T}"/>
    public static T WithLock<T>(this IHoldfastClient client, string key, Func<ILockHandle, CancellationToken, T> work, CancellationToken cancellationToken) =>
        client.WithLock(key, work, null, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.WithLockAsync{T}"/>
    public static T WithLock<T>(
        this IHoldfastClient client, string key, Func<ILockHandle, CancellationToken, T> work, TimeSpan? timeout, CancellationToken cancellationToken) =>
        client.WithLock(key, work, timeout, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.WithLockAsync{T}"/>
    public static void WithLock(
        this IHoldfastClient client, string key, Action<ILockHandle, CancellationToken> work,
        TimeSpan? timeout = null, LockOptions? options = null, CancellationToken cancellationToken = default) =>
        client.WithLock(key, WithResult(work), timeout, options, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.WithLockAsync{T}"/>
    public static void WithLock(this IHoldfastClient client, string key, Action<ILockHandle, CancellationToken> work, CancellationToken cancellationToken) =>
        client.WithLock(key, work, null, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.WithLockAsync{T}"/>
    public static void WithLock(
        this IHoldfastClient client, string key, Action<ILockHandle, CancellationToken> work, TimeSpan? timeout, CancellationToken cancellationToken) =>
        client.WithLock(key, work, timeout, null, cancellationToken);

    /// <inheritdoc cref="ISemaphore.AcquireAsync"/>
    public static ILockHandle Acquire(this ISemaphore semaphore, TimeSpan? timeout = null, CancellationToken cancellationToken = default) =>
        Blocking.Acquire(token => semaphore.AcquireAsync(timeout, token), timeout, ConnectTimeout(semaphore), cancellationToken);

    /// <inheritdoc cref="ISemaphore.AcquireAsync"/>
    public static ILockHandle Acquire(this ISemaphore semaphore, CancellationToken cancellationToken) => semaphore.Acquire(null, cancellationToken);

    /// <inheritdoc cref="ISemaphore.TryAcquireAsync"/>
    public static ILockHandle? TryAcquire(this ISemaphore semaphore, TimeSpan timeout = default, CancellationToken cancellationToken = default) =>
        Blocking.Acquire(token => semaphore.TryAcquireAsync(timeout, token), timeout, ConnectTimeout(semaphore), cancellationToken);

    /// <inheritdoc cref="ISemaphore.TryAcquireAsync"/>
    public static ILockHandle? TryAcquire(this ISemaphore semaphore, CancellationToken cancellationToken) =>
        semaphore.TryAcquire(TimeSpan.Zero, cancellationToken);

    private static TimeSpan ConnectTimeout(object source) => source switch
    {
        HoldfastClient client => client.Pool.Dialer.Settings.ConnectTimeout,
        DistributedSemaphore semaphore => semaphore.ConnectTimeout,
        _ => new HoldfastOptions().ConnectTimeout,
    };

    private static Func<ILockHandle, CancellationToken, bool> WithResult(Action<ILockHandle, CancellationToken> work)
    {
        RequireSynchronous(work, typeof(void));
        return (handle, token) =>
        {
            work(handle, token);
            return true;
        };
    }

    private static void RequireSynchronous(Delegate work, Type result)
    {
        ArgumentNullException.ThrowIfNull(work);
        // Looking for GetAwaiter would not survive trimming. The results of ConfigureAwait and Task.Yield share only their name.
        var awaitable = result.IsAssignableTo(typeof(Task)) || result.IsDefined(typeof(AsyncMethodBuilderAttribute), inherit: false)
            || result.Name.Split('`')[0].EndsWith("Awaitable", StringComparison.Ordinal);
        if (awaitable || Array.Exists(work.GetInvocationList(), each => each.Method.IsDefined(typeof(AsyncStateMachineAttribute), inherit: false)))
        {
            throw new ArgumentException("Asynchronous work would outlast its lock: use WithLockAsync.", nameof(work));
        }
    }

    private static T Run<T>(Func<ILockHandle> acquire, Func<ILockHandle, CancellationToken, T> work, CancellationToken cancellation)
    {
        RequireSynchronous(work, typeof(T));
        using var handle = acquire();
        if (handle is LockHandle own) return own.RunAndRelease(work, cancellation);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, handle.Lost);
        var result = work(handle, either.Token);
        return handle.LossReason is { } reason ? throw new LockLostException(handle.Key, reason) : result;
    }
}
