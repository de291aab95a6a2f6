// SPDX-License-Identifier: Apache-2.0

using System.Collections.Concurrent;
using System.Security.Cryptography;
using Holdfast.Runtime;
using Holdfast.Sessions;
using Holdfast.Transport;
using Holdfast.Wire;

namespace Holdfast.Locking;

/// <summary>Acquires and restores a client's sessionless locks, and undoes the acquires that their callers abandon.</summary>
internal sealed class SessionlessLocks(SessionPool pool, UnaryCalls unary)
{
    private readonly ConcurrentDictionary<Pending, bool> _pending = new();

    public ISessionlessLock Restore(string serialized) => new SessionlessLock(pool, unary, HandleText.Parse(serialized), TimeSpan.Zero, Clock.Never);

    /// <summary>Completes when the acquires so far have ended or are undone.</summary>
    public Task FlushAsync() => Task.WhenAll(_pending.Keys.Select(pending => pending.Ended.Task));

    public async Task<ISessionlessLock?> AcquireAsync(LockRequest request, bool throwIfBusy, CancellationToken cancellation)
    {
        if (request.Options is not { Owner: null, MinHold: null, HeartbeatTimeout: null })
        {
            throw new ArgumentException("Owner, MinHold and HeartbeatTimeout do not apply to a sessionless lock.");
        }
        if (request.Wait > TimeSpan.Zero) Scope.Resolve(pool, request, sessionless: true);
        using var activity = Tracing.Start("holdfast.acquire", request);
        var pending = new Pending(request);
        _pending[pending] = true;
        try
        {
            var (held, busy) = await pool.UntilClosedAsync(token => SendAsync(pending, request.Deadline, token), cancellation).ConfigureAwait(false);
            activity?.Acquired(held?.FencingToken);
            return busy is not null && throwIfBusy ? throw busy : held;
        }
        catch (Exception e) when (activity is not null && e is not LockBusyException)
        {
            activity.Failed(e);
            throw;
        }
        finally
        {
            _ = EndAsync(pending);
        }
    }

    private async Task<(SessionlessLock?, LockBusyException?)> SendAsync(Pending pending, TimeSpan deadline, CancellationToken cancellation)
    {
        var request = pending.Request;
        await pool.Releases.SettleAsync(request.Keys).WaitAsync(cancellation).ConfigureAwait(false);
        for (var retries = new Retries(pool.Dialer, request.Wait); ;)
        {
            var wait = Clock.Min(Clock.Remaining(deadline), LockRequest.MaxWait);
            var (response, error, sent) = await unary.AttemptAsync<AcquireResponse>(
                Connection.LockService + "Acquire", request.Single(pending.CommandId, pending.Owner, wait), wait, Settings.ResponseTimeout, cancellation)
                .ConfigureAwait(false);
            pending.Unanswered = error is not null && (pending.Unanswered || (sent is not null && error.Reason == ErrorReason.Unspecified));
            if (response?.Grant is { } grant)
            {
                var held = Granted(request, grant, sent!.Value);
                if (held.IsHeld) return (held, null);
                await held.SendReleaseAsync(cancellation).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing); // or its lease ends it
            }
            else if (response is not null)
            {
                if (wait == LockRequest.MaxWait) continue;
                return (null, LockRequest.Busy(request.Keys[0], response.Reason, response.Holders));
            }
            if (error is null or { HoldIsGone: true } or { Reason: ErrorReason.CommandForgotten })
            {
                (pending.Owner, pending.CommandId, pending.Unanswered) = (NewSecret(), NewSecret(), false);
                error = Error.Unavailable("the grant expired before it arrived");
            }
            await retries.PauseOrThrowAsync(error, cancellation).ConfigureAwait(false);
        }
    }

    private SessionlessLock Granted(LockRequest request, Grant grant, TimeSpan sent)
    {
        var validity = new HoldValidity(sent, Clock.Now, grant);
        // The margin stands in for the part of the max hold that has passed.
        var warnAt = request.CheckMaxHold(pool.Log, grant.MaxHoldRemaining + grant.SafetyMargin, validity.MaxHoldEnd);
        return new SessionlessLock(pool, unary, grant, validity.Until, warnAt);
    }

    private async Task EndAsync(Pending pending)
    {
        if (pending.Unanswered) await UndoAsync(pending).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing); // or its lease ends it
        _pending.TryRemove(pending, out _);
        pending.Ended.SetResult();
    }

    private async Task UndoAsync(Pending pending)
    {
        using var limit = new CancellationTokenSource(pool.Dialer.Settings.ConnectTimeout);
        var repeat = pending.Request.Single(pending.CommandId, pending.Owner, TimeSpan.Zero);
        var response = await unary.CallAsync<AcquireResponse>(Connection.LockService + "Acquire", repeat, limit.Token).ConfigureAwait(false);
        if (response.Grant is { } grant) await Granted(pending.Request, grant, Clock.Now).SendReleaseAsync(limit.Token).ConfigureAwait(false);
    }

    internal static string NewSecret() => RandomNumberGenerator.GetHexString(32);

    private sealed class Pending(LockRequest request)
    {
        public readonly LockRequest Request = request;
        public readonly TaskCompletionSource Ended = new(TaskCreationOptions.RunContinuationsAsynchronously);

        // Another daemon recognizes a repeated command only if it names the same owner.
        public string Owner = NewSecret(), CommandId = NewSecret();
        public bool Unanswered; // the command may have been granted
    }
}
