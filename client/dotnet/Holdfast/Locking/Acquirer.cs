// SPDX-License-Identifier: Apache-2.0

using System.Runtime.CompilerServices;
using Holdfast.Runtime;
using Holdfast.Sessions;

namespace Holdfast.Locking;

/// <summary>Takes a session's acquire through its enclosing scopes, the client's queues and its retries.</summary>
internal sealed class Acquirer(SessionPool pool)
{
    private readonly Admission _admission = new();

    public Task<ILockHandle> AcquireAsync(LockRequest request, CancellationToken cancellation) => Start(request, throwIfBusy: true, cancellation)!;

    public Task<ILockHandle?> TryAcquireAsync(LockRequest request, CancellationToken cancellation) => Start(request, throwIfBusy: false, cancellation);

    public async Task<T> WithLockAsync<T>(LockRequest request, Func<ILockHandle, CancellationToken, Task<T>> work, CancellationToken cancellation)
    {
        ArgumentNullException.ThrowIfNull(work);
        // The work runs on its caller's synchronization context, as the body of a using block would.
        var handle = (LockHandle)await AcquireAsync(request, cancellation).ConfigureAwait(true);
        return await handle.RunAndReleaseAsync(work, cancellation).ConfigureAwait(false);
    }

    private Task<ILockHandle?> Start(LockRequest request, bool throwIfBusy, CancellationToken cancellation)
    {
        var borrowed = new StrongBox<Turn?>();
        var acquire = RunAsync(request, throwIfBusy, borrowed, cancellation);
        borrowed.Value?.Remember(acquire);
        return acquire;
    }

    private async Task<ILockHandle?> RunAsync(LockRequest request, bool throwIfBusy, StrongBox<Turn?> borrowed, CancellationToken cancellation)
    {
        using var activity = Tracing.Start("holdfast.acquire", request);
        Outcome outcome;
        try
        {
            pool.ThrowIfClosed();
            var (parent, turn) = Scope.Resolve(pool, request);
            borrowed.Value = turn;
            using var ticket = turn is null && request.Wait > TimeSpan.Zero ? new Admission.Ticket(_admission, request.Keys) : null;
            var pending = turn is not null ? BorrowAsync(request, turn, throwIfBusy, cancellation)
                : ticket is { Admitted: false } ? QueueAsync(request, parent, ticket, cancellation)
                : SendAsync(request, parent, request.Deadline, cancellation);
            outcome = await pending.ConfigureAwait(false);
        }
        catch (Exception e) when (activity is not null)
        {
            activity.Failed(e);
            throw;
        }
        activity?.Acquired(outcome.Handle?.FencingToken);
        return outcome.Busy is { } busy && (throwIfBusy || busy is DeadlockException) ? throw busy : outcome.Handle;
    }

    private async Task<Outcome> BorrowAsync(LockRequest request, Turn turn, bool throwIfBusy, CancellationToken cancellation)
    {
        Outcome outcome = default;
        try
        {
            if (await turn.WaitAsync(request.Deadline, pool.Log, cancellation).ConfigureAwait(false))
            {
                return outcome = await SendAsync(request, null, request.Deadline, cancellation).ConfigureAwait(false);
            }
            if (throwIfBusy && request.Wait > TimeSpan.Zero) turn.ThrowIfSelfWait();
            return new(null, turn.Busy());
        }
        finally
        {
            if (outcome.Handle is { } handle) handle.Turn = turn;
            else turn.Release();
        }
    }

    private async Task<Outcome> QueueAsync(LockRequest request, Claim? parent, Admission.Ticket ticket, CancellationToken cancellation)
    {
        // An owner that holds the key, perhaps in another process, must not queue behind its waiters.
        if (request.Owner.Length > 0 && await SendAsync(request, null, request.Start, cancellation).ConfigureAwait(false) is { Busy: null } entered)
        {
            return entered;
        }
        // If the wait ends here, the request is sent as a try-acquire.
        await pool.UntilClosedAsync(token => ticket.WaitAsync(request.Deadline, token), cancellation).ConfigureAwait(false);
        return await SendAsync(request, parent, request.Deadline, cancellation).ConfigureAwait(false);
    }

    private async Task<Outcome> SendAsync(LockRequest request, Claim? parent, TimeSpan deadline, CancellationToken cancellation)
    {
        // A retry keeps its owner, so that a grant whose response was lost is no rival.
        var (newOwner, sent) = (SessionlessLocks.NewSecret(), false);
        for (var (failures, reopened) = (0, false); ;)
        {
            cancellation.ThrowIfCancellationRequested();
            var wait = Clock.Remaining(deadline);
            var outageLimit = Clock.Remaining(request.Start + Clock.Max(request.Wait, pool.Dialer.Settings.ConnectTimeout));
            var call = new AcquireCall(request, Clock.Min(wait, LockRequest.MaxWait), outageLimit) { NewOwner = newOwner, NewOwnerSent = sent };
            if (pool.Start(call, parent) is not { } session)
            {
                await pool.WaitAsync(pool.Releases.SettleAsync(request.Keys), cancellation).ConfigureAwait(false);
                continue;
            }
            await call.Done.WaitAsync(cancellation).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            Wire.Error? error;
            lock (pool.Gate) error = session.Deliver(call, cancellation.IsCancellationRequested);
            if (error is null && call.Claim is { } claim) return new(new LockHandle(pool, session, claim), null);
            cancellation.ThrowIfCancellationRequested();
            if (error is null && (wait <= LockRequest.MaxWait || call.Busy is DeadlockException)) return new(null, call.Busy);
            sent = call.NewOwnerSent;
            if (error == Session.GrantExpired) (newOwner, sent) = (SessionlessLocks.NewSecret(), false);
            if (error == AcquireCall.OwnerHoldsKey) parent = null;
            else if (error == Session.WrongTtl && !reopened) reopened = true;
            else if (error is not null) await PauseOrThrowAsync(request, error, failures++, cancellation).ConfigureAwait(false);
        }
    }

    private Task PauseOrThrowAsync(LockRequest request, Wire.Error error, int failures, CancellationToken cancellation)
    {
        var left = Clock.Remaining(request.Start + pool.Dialer.RetryPeriod(request.CallerRetries ? TimeSpan.Zero : request.Wait));
        if (!error.IsUnavailable || left == TimeSpan.Zero) throw pool.Dialer.Explain(error);
        return Task.Delay(Clock.Min(Clock.Backoff(failures), left), cancellation);
    }

    private readonly record struct Outcome(LockHandle? Handle, LockBusyException? Busy);
}
