// SPDX-License-Identifier: Apache-2.0

using Holdfast.Sessions;

namespace Holdfast.Locking;

internal sealed class DistributedSemaphore(
    Acquirer acquirer, SessionlessLocks sessionless, Func<TimeSpan?, LockRequest> request, int limit, TimeSpan connectTimeout) : ISemaphore
{
    public int Limit => limit;

    internal TimeSpan ConnectTimeout => connectTimeout;

    public Task<ILockHandle> AcquireAsync(TimeSpan? timeout, CancellationToken cancellationToken) =>
        acquirer.AcquireAsync(request(timeout), cancellationToken);

    public Task<ILockHandle?> TryAcquireAsync(TimeSpan timeout, CancellationToken cancellationToken) =>
        acquirer.TryAcquireAsync(request(timeout), cancellationToken);

    public Task<T> WithPermitAsync<T>(Func<ILockHandle, CancellationToken, Task<T>> work, TimeSpan? timeout, CancellationToken cancellationToken) =>
        acquirer.WithLockAsync(request(timeout), work, cancellationToken);

    public Task WithPermitAsync(Func<ILockHandle, CancellationToken, Task> work, TimeSpan? timeout, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(work);
        return WithPermitAsync((handle, token) => LockHandle.WithResult(work(handle, token)), timeout, cancellationToken);
    }

    public Task<ISessionlessLock> AcquireSessionlessAsync(TimeSpan? timeout, CancellationToken cancellationToken) =>
        sessionless.AcquireAsync(request(timeout), throwIfBusy: true, cancellationToken)!;
}
