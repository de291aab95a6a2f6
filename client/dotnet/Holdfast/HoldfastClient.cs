// SPDX-License-Identifier: Apache-2.0

using System.Net;
using System.Runtime.CompilerServices;
using Holdfast.Locking;
using Holdfast.Runtime;
using Holdfast.Sessions;
using Holdfast.Transport;
using Holdfast.Wire;

namespace Holdfast;

/// <summary>The client of the Holdfast lock service. Create one for the whole process. It connects on first use.</summary>
public sealed class HoldfastClient : IHoldfastClient, IAsyncDisposable, IDisposable
{
    /// <summary>The name of the <see cref="System.Diagnostics.ActivitySource"/> that traces acquires and scoped blocks.</summary>
    public const string ActivitySourceName = Tracing.SourceName;

    private readonly UnaryCalls _unary;
    private readonly Acquirer _acquirer;
    private readonly SessionlessLocks _sessionless;
    private readonly LeaderLoops _leaderLoops;
    private readonly Lazy<Task> _closed;

    /// <summary>Validates the options, and throws <see cref="ArgumentException"/> if they are wrong.</summary>
    public HoldfastClient(HoldfastOptions? options = null)
        : this(options ?? new(), Environment.GetEnvironmentVariable, Dns.GetHostAddressesAsync)
    {
    }

    internal HoldfastClient(HoldfastOptions options, Func<string, string?> environment, Func<string, CancellationToken, Task<IPAddress[]>> resolve)
    {
        Pool = new SessionPool(new Dialer(new Settings(options, environment), resolve), new Warnings(options.OnWarning));
        _unary = new UnaryCalls(Pool.Dialer);
        _acquirer = new Acquirer(Pool);
        _sessionless = new SessionlessLocks(Pool, _unary);
        _leaderLoops = new LeaderLoops(Pool, _acquirer);
        _closed = new Lazy<Task>(CloseAsync);
    }

    internal SessionPool Pool { get; }

    /// <inheritdoc/>
    public Task<ILockHandle> AcquireAsync(
        string key, TimeSpan? timeout = null, LockOptions? options = null, CancellationToken cancellationToken = default) =>
        _acquirer.AcquireAsync(Request([key], timeout, options), cancellationToken);

    /// <inheritdoc/>
    public Task<ILockHandle?> TryAcquireAsync(
        string key, TimeSpan timeout = default, LockOptions? options = null, CancellationToken cancellationToken = default) =>
        _acquirer.TryAcquireAsync(Request([key], timeout, options), cancellationToken);

    /// <inheritdoc/>
    public Task<ILockHandle> AcquireAllAsync(
        IEnumerable<string> keys, TimeSpan? timeout = null, LockOptions? options = null, CancellationToken cancellationToken = default) =>
        _acquirer.AcquireAsync(Request(keys.ToArray(), timeout, options), cancellationToken);

    /// <inheritdoc/>
    public Task<ILockHandle?> TryAcquireAllAsync(
        IEnumerable<string> keys, TimeSpan timeout = default, LockOptions? options = null, CancellationToken cancellationToken = default) =>
        _acquirer.TryAcquireAsync(Request(keys.ToArray(), timeout, options), cancellationToken);

    /// <inheritdoc/>
    public Task<T> WithLockAsync<T>(
        string key, Func<ILockHandle, CancellationToken, Task<T>> work,
        TimeSpan? timeout = null, LockOptions? options = null, CancellationToken cancellationToken = default) =>
        _acquirer.WithLockAsync(Request([key], timeout, options), work, cancellationToken);

    /// <inheritdoc/>
    public Task WithLockAsync(
        string key, Func<ILockHandle, CancellationToken, Task> work,
        TimeSpan? timeout = null, LockOptions? options = null, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(work);
        return WithLockAsync(key, (handle, token) => LockHandle.WithResult(work(handle, token)), timeout, options, cancellationToken);
    }

    /// <inheritdoc/>
    public ISemaphore CreateSemaphore(string key, int permits, LockOptions? options = null)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(permits, 1);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(permits, 1000);
        Request([key], null, options, permits); // validates
        return new DistributedSemaphore(
            _acquirer, _sessionless, timeout => Request([key], timeout, options, permits), permits, Pool.Dialer.Settings.ConnectTimeout);
    }

    /// <inheritdoc/>
    public Task<ILockHandle> CampaignAsync(
        string election, string value, LockOptions? options = null, CancellationToken cancellationToken = default) =>
        _acquirer.AcquireAsync(Candidacy(election, value, options, callerRetries: false), cancellationToken);

    /// <inheritdoc/>
    public Task<T> LeadAsync<T>(
        string election, string value, Func<ILockHandle, CancellationToken, Task<T>> work,
        LockOptions? options = null, CancellationToken cancellationToken = default) =>
        _leaderLoops.LeadAsync(() => Candidacy(election, value, options, callerRetries: true), work, cancellationToken);

    /// <inheritdoc/>
    public Task LeadAsync(
        string election, string value, Func<ILockHandle, CancellationToken, Task> work,
        LockOptions? options = null, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(work);
        return LeadAsync(election, value, (handle, token) => LockHandle.WithResult(work(handle, token)), options, cancellationToken);
    }

    /// <inheritdoc/>
    public async IAsyncEnumerable<Leader?> ObserveAsync(string election, [EnumeratorCancellation] CancellationToken cancellationToken = default)
    {
        using var observer = new LeaderObserver(Pool.Dialer, Arguments.Key(election), Pool.Closing);
        await Pool.WaitAsync(Pool.Releases.SettleAsync([election]), cancellationToken).ConfigureAwait(false);
        while (true) yield return await Pool.UntilClosedAsync(observer.NextAsync, cancellationToken).ConfigureAwait(false);
    }

    /// <inheritdoc/>
    public async Task<LockState> InspectAsync(string key, CancellationToken cancellationToken = default)
    {
        var request = new InspectRequest { Namespace = Pool.Dialer.Settings.Namespace, Key = Arguments.Key(key) };
        await Pool.WaitAsync(Pool.Releases.SettleAsync([key]), cancellationToken).ConfigureAwait(false);
        var response = await CallAsync<InspectResponse>(Connection.LockService + "Inspect", request, cancellationToken).ConfigureAwait(false);
        return LockState.From(response.State ?? throw new HoldfastException("The daemon's response has no state."));
    }

    /// <inheritdoc/>
    public Task<ISessionlessLock> AcquireSessionlessAsync(
        string key, TimeSpan? timeout = null, LockOptions? options = null, CancellationToken cancellationToken = default) =>
        _sessionless.AcquireAsync(Request([key], timeout, options), throwIfBusy: true, cancellationToken)!;

    /// <inheritdoc/>
    public Task<ISessionlessLock?> TryAcquireSessionlessAsync(
        string key, TimeSpan timeout = default, LockOptions? options = null, CancellationToken cancellationToken = default) =>
        _sessionless.AcquireAsync(Request([key], timeout, options), throwIfBusy: false, cancellationToken);

    /// <inheritdoc/>
    public ISessionlessLock Restore(string serialized) =>
        _sessionless.Restore(serialized);

    /// <inheritdoc/>
    public Task CheckHealthAsync(CancellationToken cancellationToken = default) =>
        Pool.UntilClosedAsync(token => LockHandle.WithResult(_unary.CheckHealthAsync(token)), cancellationToken);

    /// <summary>
    /// Fails waiting and later calls, reports every lock as lost, and waits for background releases. It frees no key: each
    /// stays locked until its handle is disposed, which this call does not wait for.
    /// </summary>
    public ValueTask DisposeAsync() => new(_closed.Value);

    /// <summary>Like <see cref="DisposeAsync"/>, but blocks, for at most 10 s.</summary>
    public void Dispose() => _closed.Value.Wait(Settings.ResponseTimeout);

    internal Task<T> CallAsync<T>(string method, IMessage request, CancellationToken cancellation) where T : class, IMessage, new() =>
        Pool.UntilClosedAsync(token => _unary.CallAsync<T>(method, request, token), cancellation);

    private async Task CloseAsync()
    {
        await Pool.CloseAsync().ConfigureAwait(false);
        await _sessionless.FlushAsync().ConfigureAwait(false);
        _unary.Close();
    }

    private LockRequest Request(string[] keys, TimeSpan? timeout, LockOptions? options, int permits = 0) =>
        new(Pool.Dialer.Settings, keys, timeout, options, permits);

    private LockRequest Candidacy(string election, string value, LockOptions? options, bool callerRetries)
    {
        ArgumentNullException.ThrowIfNull(value);
        if (options is not (null or { Shared: false, Owner: null, Note: null, MaxHold: null, Fifo: not false }))
        {
            throw new ArgumentException("An election sets Shared, Owner, Note, MaxHold and Fifo itself.", nameof(options));
        }
        options = (options ?? new()) with { Fifo = true, MaxHold = TimeSpan.Zero, Note = Arguments.Text(value, 1024) };
        return new(Pool.Dialer.Settings, [election], null, options) { IsElection = true, CallerRetries = callerRetries };
    }
}
