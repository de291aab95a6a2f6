// SPDX-License-Identifier: Apache-2.0

using System.Diagnostics;
using System.Text.Json.Serialization;
using Holdfast.Runtime;
using Holdfast.Sessions;

namespace Holdfast.Locking;

/// <summary>It has no finalizer, because a handle can be collected while its work still runs.</summary>
internal sealed class LockHandle(SessionPool pool, Session session, Claim claim) : ILockHandle
{
    private Place[]? _places; // shared by all loans of this handle

    public string Key => claim.Request.Keys[0];

    public long FencingToken => claim.Holds[0].Grant.FencingToken;

    public IReadOnlyDictionary<string, long> FencingTokens => claim.Holds.ToDictionary(hold => hold.Grant.Key, hold => hold.Grant.FencingToken);

    public bool IsHeld
    {
        get { lock (pool.Gate) return !claim.Released && session.Check(claim) is null; }
    }

    [JsonIgnore]
    public CancellationToken Lost
    {
        get
        {
            lock (pool.Gate)
            {
                session.Check(claim);
                return claim.Lost;
            }
        }
    }

    public LockLossReason? LossReason
    {
        get { lock (pool.Gate) return session.Check(claim)?.Reason; }
    }

    internal Turn? Turn { get; set; }

    /// <summary>Runs under the pool's gate.</summary>
    internal Action? OnRelease { get; set; }

    public string GetOwner() => claim.Owner;

    public void ThrowIfLost()
    {
        lock (pool.Gate)
        {
            if (session.Check(claim) is { } loss) throw loss.ToException();
            if (claim.Released) throw new ObjectDisposedException(null, $"The lock \"{Key}\" was released.");
        }
    }

    public ILockHandle Reenter() => Copy();

    public Task LendAsync(Func<Task> work)
    {
        ArgumentNullException.ThrowIfNull(work);
        return LendAsync(() => WithResult(work()));
    }

    public async Task<T> LendAsync<T>(Func<Task<T>> work)
    {
        ArgumentNullException.ThrowIfNull(work);
        if (claim.Request.Limit > 0) throw new InvalidOperationException("A permit cannot be lent: each acquire of a semaphore takes its own.");
        using var lent = Copy();
        var loan = new Loan(pool.Gate, LazyInitializer.EnsureInitialized(ref _places, () => Place.For(claim.Request.Keys)), lent);
        lent.EnterScope(loan);
        try
        {
            var running = work();
            loan.Work = running;
            return await running.ConfigureAwait(false);
        }
        finally
        {
            loan.Leave();
            await loan.Ended.ConfigureAwait(false);
        }
    }

    public async Task HeartbeatAsync(CancellationToken cancellationToken = default)
    {
        List<HoldCall> calls;
        lock (pool.Gate)
        {
            ThrowIfLost();
            calls = session.Feed(claim);
        }
        if (await FirstFailureAsync(calls, cancellationToken).ConfigureAwait(false) is { } failure) throw failure;
        if (claim.Loss is { } loss) throw loss.ToException();
    }

    public async Task ReleaseAsync(CancellationToken cancellationToken = default)
    {
        var (loss, calls) = StartRelease(canWait: true);
        var failure = await FirstFailureAsync(calls, cancellationToken).ConfigureAwait(false);
        if ((loss?.ToException() ?? failure) is { } error) throw error;
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var call in StartRelease(canWait: true).Calls)
        {
            await call.Done.ConfigureAwait(false);
            if (call.Failure is { } failure) pool.Log.Warn($"the release of \"{Key}\" failed: {failure.Message}");
            if (call.Deferred) pool.Log.Warn($"the release of \"{Key}\" is still waiting for a daemon or its store");
        }
    }

    public void Dispose() => StartRelease(canWait: false);

    public override string ToString() => $"lock \"{Key}\", token {FencingToken}";

    /// <summary>Lets work without a result use the generic calls.</summary>
    internal static async Task<bool> WithResult(Task work)
    {
        await work.ConfigureAwait(false);
        return true;
    }

    /// <summary>Runs work as a scoped block, and does not release.</summary>
    internal async Task<T> RunAsync<T>(Func<ILockHandle, CancellationToken, Task<T>> work, CancellationToken cancellation)
    {
        using var activity = Tracing.Start("holdfast.hold", claim.Request)?.SetTag(Tracing.Token, FencingToken);
        CancellationToken lost;
        lock (pool.Gate)
        {
            session.Check(claim);
            lost = claim.BlockLost;
        }
        using var either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, lost);
        EnterScope(null);
        try
        {
            return await work(this, either.Token).ConfigureAwait(false);
        }
        finally
        {
            if (activity is not null && LossReason is { } reason) activity.SetStatus(ActivityStatusCode.Error, $"lost: {reason}");
        }
    }

    internal async Task<T> RunAndReleaseAsync<T>(Func<ILockHandle, CancellationToken, Task<T>> work, CancellationToken cancellation)
    {
        T result;
        try
        {
            result = await RunAsync(work, cancellation).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            await DisposeAsync().ConfigureAwait(false);
            if (claim.Loss is { } loss && e is not LockLostException) throw loss.ToException(e);
            throw;
        }
        await ReleaseAsync(CancellationToken.None).ConfigureAwait(false);
        return claim.Loss is { } unreported ? throw unreported.ToException() : result; // the work may have disposed the handle
    }

    /// <summary>Like <see cref="RunAndReleaseAsync"/>, on this thread. A release that a starved pool delays goes on in the background.</summary>
    internal T RunAndRelease<T>(Func<ILockHandle, CancellationToken, T> work, CancellationToken cancellation)
    {
        var run = RunAsync((handle, token) => Task.FromResult(work(handle, token)), cancellation); // has completed
        var calls = StartRelease(canWait: true).Calls;
        var answered = calls.TrueForAll(call => Blocking.Wait(call.Done, Clock.Now, TimeSpan.Zero, CancellationToken.None));
        lock (pool.Gate)
        {
            foreach (var call in calls.Where(call => !call.Finished)) pool.Releases.Add(session, call);
        }
        T result;
        try
        {
            result = run.GetAwaiter().GetResult();
        }
        catch (Exception e) when (claim.Loss is { } loss && e is not LockLostException)
        {
            throw loss.ToException(e);
        }
        var failure = claim.Loss?.ToException() ?? (answered ? calls.Find(call => call.Error is not null)?.Failure : null);
        return failure is null ? result : throw failure;
    }

    private static async ValueTask<Exception?> FirstFailureAsync(List<HoldCall> calls, CancellationToken cancellation)
    {
        foreach (var call in calls) await call.Done.WaitAsync(cancellation).ConfigureAwait(false);
        return calls.Find(call => call.Error is not null)?.Failure;
    }

    private void EnterScope(Loan? loan) => new Scope(pool, session, claim, Turn, loan).Enter();

    private LockHandle Copy()
    {
        lock (pool.Gate)
        {
            ThrowIfLost();
            return new LockHandle(pool, session, new Claim(claim.Request, claim.Holds, pool.Log)) { Turn = Turn?.Share() };
        }
    }

    private (Loss? Loss, List<HoldCall> Calls) StartRelease(bool canWait)
    {
        lock (pool.Gate)
        {
            if (claim.Released) return (null, []);
            var loss = session.Check(claim);
            var calls = session.Release(claim);
            Turn?.Release();
            OnRelease?.Invoke();
            if (canWait && !(pool.Dialer.Settings.BackgroundRelease && pool.Releases.HasRoom)) return (loss, calls);
            foreach (var call in calls) pool.Releases.Add(session, call);
            return (loss, []);
        }
    }
}
