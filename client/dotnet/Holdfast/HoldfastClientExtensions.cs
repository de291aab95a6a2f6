// SPDX-License-Identifier: Apache-2.0

namespace Holdfast;

/// <summary>Overloads that let a cancellation token follow the required arguments, or the timeout, in every call.</summary>
public static class HoldfastClientExtensions
{
    /// <inheritdoc cref="IHoldfastClient.AcquireAsync"/>
    public static Task<ILockHandle> AcquireAsync(this IHoldfastClient client, string key, CancellationToken cancellationToken) =>
        client.AcquireAsync(key, null, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.AcquireAsync"/>
    public static Task<ILockHandle> AcquireAsync(this IHoldfastClient client, string key, TimeSpan? timeout, CancellationToken cancellationToken) =>
        client.AcquireAsync(key, timeout, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.TryAcquireAsync"/>
    public static Task<ILockHandle?> TryAcquireAsync(this IHoldfastClient client, string key, CancellationToken cancellationToken) =>
        client.TryAcquireAsync(key, TimeSpan.Zero, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.TryAcquireAsync"/>
    public static Task<ILockHandle?> TryAcquireAsync(
        this IHoldfastClient client, string key, TimeSpan timeout, CancellationToken cancellationToken) =>
        client.TryAcquireAsync(key, timeout, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.AcquireAllAsync"/>
    public static Task<ILockHandle> AcquireAllAsync(this IHoldfastClient client, IEnumerable<string> keys, CancellationToken cancellationToken) =>
        client.AcquireAllAsync(keys, null, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.AcquireAllAsync"/>
    public static Task<ILockHandle> AcquireAllAsync(
        this IHoldfastClient client, IEnumerable<string> keys, TimeSpan? timeout, CancellationToken cancellationToken) =>
        client.AcquireAllAsync(keys, timeout, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.TryAcquireAllAsync"/>
    public static Task<ILockHandle?> TryAcquireAllAsync(this IHoldfastClient client, IEnumerable<string> keys, CancellationToken cancellationToken) =>
        client.TryAcquireAllAsync(keys, TimeSpan.Zero, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.TryAcquireAllAsync"/>
    public static Task<ILockHandle?> TryAcquireAllAsync(
        this IHoldfastClient client, IEnumerable<string> keys, TimeSpan timeout, CancellationToken cancellationToken) =>
        client.TryAcquireAllAsync(keys, timeout, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.WithLockAsync{T}"/>
    public static Task<T> WithLockAsync<T>(
        this IHoldfastClient client, string key, Func<ILockHandle, CancellationToken, Task<T>> work, CancellationToken cancellationToken) =>
        client.WithLockAsync(key, work, null, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.WithLockAsync{T}"/>
    public static Task<T> WithLockAsync<T>(
        this IHoldfastClient client, string key, Func<ILockHandle, CancellationToken, Task<T>> work,
        TimeSpan? timeout, CancellationToken cancellationToken) =>
        client.WithLockAsync(key, work, timeout, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.WithLockAsync{T}"/>
    public static Task WithLockAsync(
        this IHoldfastClient client, string key, Func<ILockHandle, CancellationToken, Task> work, CancellationToken cancellationToken) =>
        client.WithLockAsync(key, work, null, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.WithLockAsync{T}"/>
    public static Task WithLockAsync(
        this IHoldfastClient client, string key, Func<ILockHandle, CancellationToken, Task> work,
        TimeSpan? timeout, CancellationToken cancellationToken) =>
        client.WithLockAsync(key, work, timeout, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.CampaignAsync"/>
    public static Task<ILockHandle> CampaignAsync(this IHoldfastClient client, string election, string value, CancellationToken cancellationToken) =>
        client.CampaignAsync(election, value, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.LeadAsync{T}"/>
    public static Task<T> LeadAsync<T>(
        this IHoldfastClient client, string election, string value, Func<ILockHandle, CancellationToken, Task<T>> work,
        CancellationToken cancellationToken) =>
        client.LeadAsync(election, value, work, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.LeadAsync{T}"/>
    public static Task LeadAsync(
        this IHoldfastClient client, string election, string value, Func<ILockHandle, CancellationToken, Task> work,
        CancellationToken cancellationToken) =>
        client.LeadAsync(election, value, work, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.AcquireSessionlessAsync"/>
    public static Task<ISessionlessLock> AcquireSessionlessAsync(this IHoldfastClient client, string key, CancellationToken cancellationToken) =>
        client.AcquireSessionlessAsync(key, null, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.AcquireSessionlessAsync"/>
    public static Task<ISessionlessLock> AcquireSessionlessAsync(
        this IHoldfastClient client, string key, TimeSpan? timeout, CancellationToken cancellationToken) =>
        client.AcquireSessionlessAsync(key, timeout, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.TryAcquireSessionlessAsync"/>
    public static Task<ISessionlessLock?> TryAcquireSessionlessAsync(this IHoldfastClient client, string key, CancellationToken cancellationToken) =>
        client.TryAcquireSessionlessAsync(key, TimeSpan.Zero, null, cancellationToken);

    /// <inheritdoc cref="IHoldfastClient.TryAcquireSessionlessAsync"/>
    public static Task<ISessionlessLock?> TryAcquireSessionlessAsync(
        this IHoldfastClient client, string key, TimeSpan timeout, CancellationToken cancellationToken) =>
        client.TryAcquireSessionlessAsync(key, timeout, null, cancellationToken);

    /// <inheritdoc cref="ISemaphore.AcquireAsync"/>
    public static Task<ILockHandle> AcquireAsync(this ISemaphore semaphore, CancellationToken cancellationToken) =>
        semaphore.AcquireAsync(null, cancellationToken);

    /// <inheritdoc cref="ISemaphore.TryAcquireAsync"/>
    public static Task<ILockHandle?> TryAcquireAsync(this ISemaphore semaphore, CancellationToken cancellationToken) =>
        semaphore.TryAcquireAsync(TimeSpan.Zero, cancellationToken);

    /// <inheritdoc cref="ISemaphore.WithPermitAsync{T}"/>
    public static Task<T> WithPermitAsync<T>(
        this ISemaphore semaphore, Func<ILockHandle, CancellationToken, Task<T>> work, CancellationToken cancellationToken) =>
        semaphore.WithPermitAsync(work, null, cancellationToken);

    /// <inheritdoc cref="ISemaphore.WithPermitAsync{T}"/>
    public static Task WithPermitAsync(
        this ISemaphore semaphore, Func<ILockHandle, CancellationToken, Task> work, CancellationToken cancellationToken) =>
        semaphore.WithPermitAsync(work, null, cancellationToken);

    /// <inheritdoc cref="ISemaphore.AcquireSessionlessAsync"/>
    public static Task<ISessionlessLock> AcquireSessionlessAsync(this ISemaphore semaphore, CancellationToken cancellationToken) =>
        semaphore.AcquireSessionlessAsync(null, cancellationToken);

    /// <inheritdoc cref="ISessionlessLock.RenewAsync"/>
    public static Task RenewAsync(this ISessionlessLock held, CancellationToken cancellationToken) =>
        held.RenewAsync(null, cancellationToken);
}
