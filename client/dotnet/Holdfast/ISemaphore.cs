// SPDX-License-Identifier: Apache-2.0

namespace Holdfast;

/// <summary>A distributed semaphore. Each acquire takes one permit and never re-enters. Timeouts and errors are those of a lock.</summary>
public interface ISemaphore
{
    /// <summary>The number of permits, free or taken.</summary>
    /// <exception cref="NotSupportedException">An application's own implementation does not provide it.</exception>
    int Limit => throw new NotSupportedException($"{GetType()} does not implement {nameof(Limit)}.");

    /// <summary>Waits for a permit, by default without limit.</summary>
    /// <exception cref="LockBusyException">No permit was free until the timeout.</exception>
    Task<ILockHandle> AcquireAsync(TimeSpan? timeout = null, CancellationToken cancellationToken = default);

    /// <summary>Returns a permit, or null if none was free until the timeout, which is zero by default.</summary>
    Task<ILockHandle?> TryAcquireAsync(TimeSpan timeout = default, CancellationToken cancellationToken = default);

    /// <summary>Runs work under a permit and releases it.</summary>
    /// <exception cref="LockLostException">The permit was lost.</exception>
    Task<T> WithPermitAsync<T>(Func<ILockHandle, CancellationToken, Task<T>> work, TimeSpan? timeout = null, CancellationToken cancellationToken = default);

    /// <inheritdoc cref="WithPermitAsync{T}"/>
    Task WithPermitAsync(Func<ILockHandle, CancellationToken, Task> work, TimeSpan? timeout = null, CancellationToken cancellationToken = default);

    /// <summary>Waits for a permit that another process can take over.</summary>
    Task<ISessionlessLock> AcquireSessionlessAsync(TimeSpan? timeout = null, CancellationToken cancellationToken = default);
}
