// SPDX-License-Identifier: Apache-2.0

using Holdfast.Runtime;
using Holdfast.Sessions;
using Holdfast.Transport;
using Holdfast.Wire;

namespace Holdfast.Locking;

/// <summary>Rule 15 of docs/internals/library-contract.md. <c>warnAt</c> is when the default max hold is near.</summary>
internal sealed class SessionlessLock(SessionPool pool, UnaryCalls unary, Grant grant, TimeSpan until, TimeSpan warnAt) : ISessionlessLock
{
    private static readonly TimeSpan MinRenewTimeout = TimeSpan.FromMilliseconds(250), BlindRenewTimeout = TimeSpan.FromSeconds(1);

    private readonly Lock _gate = new();
    private TimeSpan _until = until;
    private Loss? _loss; // reported by the daemon, and final
    private string? _releaseId; // set when the first release begins
    private bool _heldAtRelease, _releaseSent, _released;

    public string Key => grant.Key;

    public long FencingToken => grant.FencingToken;

    public bool IsHeld
    {
        get { lock (_gate) return _releaseId is null && _loss is null && Clock.Now < _until; }
    }

    public string Serialize() => HandleText.Format(grant);

    public override string ToString() => $"sessionless lock \"{Key}\", token {FencingToken}";

    public Task RenewAsync(TimeSpan? lease, CancellationToken cancellationToken)
    {
        Arguments.Range(lease, Arguments.MinLease, Clock.Never);
        var request = new RenewRequest { Namespace = grant.Namespace, Key = Key, Owner = grant.Owner, HoldId = grant.HoldId, Lease = lease };
        return pool.UntilClosedAsync(token => LockHandle.WithResult(SendRenewalAsync(request, token)), cancellationToken);
    }

    public Task ReleaseAsync(CancellationToken cancellationToken) =>
        pool.UntilClosedAsync(token => LockHandle.WithResult(SendReleaseAsync(token)), cancellationToken);

    /// <summary>Releases, also on a closed client.</summary>
    internal async Task SendReleaseAsync(CancellationToken cancellation)
    {
        lock (_gate)
        {
            if (_released) return;
            if (_releaseId is null) (_heldAtRelease, _releaseId, _released) = (IsHeld, Guid.NewGuid().ToString(), _loss is not null);
            if (_released) throw _loss!.ToException();
        }
        for (var retries = new Retries(pool.Dialer, TimeSpan.Zero); ;)
        {
            var request = new ReleaseRequest { Namespace = grant.Namespace, Key = Key, Owner = grant.Owner, HoldId = grant.HoldId, CommandId = _releaseId };
            var attempt = await unary.AttemptAsync<ReleaseResponse>(
                Connection.LockService + "Release", request, TimeSpan.Zero, Settings.ResponseTimeout, cancellation).ConfigureAwait(false);
            if (AfterRelease(attempt) is not { } error) return;
            await retries.PauseOrThrowAsync(error, cancellation).ConfigureAwait(false);
        }
    }

    private Error? AfterRelease(Attempt<ReleaseResponse> attempt)
    {
        lock (_gate)
        {
            var (repeated, error) = (_releaseSent, attempt.Error);
            _releaseSent |= attempt.Sent is not null;
            if (error?.Reason == ErrorReason.CommandForgotten)
            {
                _releaseId = Guid.NewGuid().ToString(); // the release may not have run; if it has, the next finds the hold gone
                return Error.Unavailable(error.Message);
            }
            if (error is { HoldIsGone: false }) return error;
            _released = true;
            // An earlier attempt may have ended the hold. If it was valid then, nothing else had.
            return error is null || (repeated && _heldAtRelease) ? null : throw LossOf(error).ToException();
        }
    }

    private async Task SendRenewalAsync(RenewRequest request, CancellationToken cancellation)
    {
        TimeSpan first; // a part of the validity, so that a silent daemon leaves time for the next
        lock (_gate)
        {
            ThrowIfEnded();
            first = IsHeld ? Clock.Max(Clock.Remaining(_until) / 3, MinRenewTimeout) : BlindRenewTimeout;
        }
        for (var retries = new Retries(pool.Dialer, TimeSpan.Zero); ;)
        {
            var timeout = Clock.Min(first * (1 << Math.Min(retries.Rounds, 6)), Settings.ResponseTimeout);
            var (renewed, error, sent) = await unary.AttemptAsync<RenewResponse>(
                Connection.LockService + "Renew", request, TimeSpan.Zero, timeout, cancellation).ConfigureAwait(false);
            lock (_gate)
            {
                if (error is { HoldIsGone: true }) _loss = LossOf(error);
                ThrowIfEnded();
                if (renewed is not null)
                {
                    var span = Clock.Min(renewed.Lease.GetValueOrDefault(), renewed.MaxHoldRemaining ?? Clock.Never);
                    _until = Clock.Max(_until, sent!.Value + renewed.Waited.GetValueOrDefault() + span - renewed.SafetyMargin.GetValueOrDefault());
                    if (sent >= warnAt) pool.Log.NearMaxHold(Key);
                    return;
                }
            }
            if (error == Error.NoResponse) retries.LeastPeriod = Settings.ResponseTimeout; // the daemon may only be slow
            await retries.PauseOrThrowAsync(error!, cancellation).ConfigureAwait(false);
        }
    }

    private Loss LossOf(Error error) => new(Key, LockLossReason.LeaseExpired, error.Message);

    private void ThrowIfEnded()
    {
        if (_releaseId is not null) throw new InvalidOperationException($"The lock \"{Key}\" was released.");
        if (_loss is not null) throw _loss.ToException();
    }
}
