// SPDX-License-Identifier: Apache-2.0

using Holdfast.Runtime;
using Holdfast.Wire;

namespace Holdfast.Sessions;

// A session's side of a lock's life: acquire, re-entry and release.
internal sealed partial class Session
{
    public static readonly Error GrantExpired = Error.Unavailable("the grant expired before it arrived");

    public IEnumerable<Claim> ClaimsOn(string key) => _holds.All.Where(hold => hold.Grant.Key == key).SelectMany(hold => hold.Claims);

    /// <summary>Queues the call, with the owner of <paramref name="parent"/> if that is safe. Fails if the session is retired.</summary>
    public bool TryStart(AcquireCall call, Claim? parent)
    {
        Advance();
        if (Retired) return false;
        if (parent is not null && CanShareOwner(parent, call.Request)) (call.Owner, call.Parent, parent.HasChild) = (parent.Owner, parent, true);
        _calls.Add(call);
        return true;
    }

    /// <summary>Finishes the call without the daemon if its owner already holds all that it asks for.</summary>
    public bool TryReenter(AcquireCall call)
    {
        var now = Advance();
        List<Hold> holds = [];
        foreach (var key in call.Request.Keys)
        {
            if (_holds.Find(call.Owner, key) is { } found) _holds.Expire(found, now, _terms.OutlastsStalls);
            if (_holds.Find(call.Owner, key) is not { Claims.Count: > 0 } hold) continue;
            if (hold.Loss is not null) throw hold.Loss.ToException();
            if (hold.Covers(call.Request)) holds.Add(hold);
        }
        if (holds.Count < call.Request.Keys.Length) return false;
        call.Claim = new Claim(call.Request, [.. holds], _log);
        call.Finish();
        return true;
    }

    /// <summary>Ends the caller's wait. Without an error the call has a held claim or is busy; after one it holds nothing.</summary>
    public Error? Deliver(AcquireCall call, bool cancelled)
    {
        if (!cancelled && call.Claim is { } claim && Check(claim) is null)
        {
            claim.Parent = call.Parent;
            foreach (var hold in claim.Holds) hold.Used = true;
            return null;
        }
        call.Parent?.HasChild = false;
        _calls.Abandon(call, Error.NoResponse);
        if (call.Claim is null) return call.Error;
        Release(call.Claim);
        return _closed ? Error.Closed : GrantExpired;
    }

    /// <summary>Reads the clock, and returns the claim's loss if it has one.</summary>
    public Loss? Check(Claim claim)
    {
        var now = Advance();
        foreach (var hold in claim.Holds) _holds.Check(hold, now);
        return claim.Loss;
    }

    /// <summary>Returns the grants that the remaining claims do not need, and gives the releases to wait for.</summary>
    public List<HoldCall> Release(Claim claim)
    {
        List<HoldCall> releases = new(1);
        claim.Released = true;
        claim.Parent?.HasChild = false;
        claim.Parent = null;
        foreach (var hold in claim.Holds)
        {
            _holds.Unclaim(hold, claim);
            if (Ended || (_holds.Find(hold.Grant.HoldId) ?? hold) != hold) continue;
            // A lost hold is acknowledged instead, unless it was never used: only a release drops its minimum hold.
            while (hold.Grants > hold.Claims.Count && (hold.Loss is null || hold is { Used: false, Claims.Count: 0 }))
            {
                hold.Grants--;
                hold.Releases++;
                releases.Add(_calls.Add(new HoldCall(HoldAction.Release, hold)));
            }
            if (hold is { Grants: > 0, Claims.Count: 0 }) Acknowledge(hold);
        }
        if (_closed) _transport.WakeTimer();
        return releases;
    }

    public List<HoldCall> Feed(Claim claim) => [.. claim.Holds.Select(hold => _calls.Add(new HoldCall(HoldAction.Feed, hold)))];

    // Not if a parallel acquire has the owner, or if the daemon could take the call for a re-entry.
    private bool CanShareOwner(Claim parent, LockRequest request) =>
        parent is { HasChild: false, Released: false } && _holds.Find(parent.Holds[0].Grant.HoldId) == parent.Holds[0] && Check(parent) is null
        && request.Keys.All(key => _holds.Find(parent.Owner, key) is null && !_calls.Wants(parent.Owner, key));

    // Nobody waits for it: the lock may be lost because the daemon is unreachable.
    private void Acknowledge(Hold hold)
    {
        hold.Grants = 0;
        _calls.Add(new HoldCall(HoldAction.Acknowledge, hold));
    }

    private void OnReply(SessionReply reply, TimeSpan now)
    {
        var (call, error) = (_calls.Take(reply.RequestId), reply.Error);
        if (call is null || (error?.Reason == ErrorReason.CommandForgotten && _calls.Reissue(call))) return;
        Retired |= error is { EndsSession: true };
        call.Finish(call switch
        {
            AcquireCall acquire when error is null => OnAcquireResponse(acquire, reply, now),
            AcquireCall { Parent: not null } when error.Reason is ErrorReason.UpgradeRefused or ErrorReason.ModeMismatch or ErrorReason.LeaseExpired =>
                AcquireCall.OwnerHoldsKey,
            AcquireCall { Repeated: true } when error.HoldIsGone => GrantExpired,
            HoldCall other => OnHoldReply(other, error),
            _ => error,
        });
    }

    private Error? OnAcquireResponse(AcquireCall call, SessionReply reply, TimeSpan now)
    {
        var grants = reply.Acquire?.Grant is { } single ? [single] : reply.AcquireAll?.Grants;
        if (grants is null or [])
        {
            if (reply.Acquire is { } one) call.Busy = LockRequest.Busy(call.Request.Keys[0], one.Reason, one.Holders);
            if (reply.AcquireAll is { } all) call.Busy = LockRequest.Busy(all.BusyKey, all.Reason, all.Holders);
            return call.Busy is null ? Error.Unavailable("the daemon's reply has no outcome") : null;
        }
        var holds = new Hold[grants.Count];
        for (var i = 0; i < holds.Length; i++)
        {
            var validity = (holds[i] = _holds.Add(grants[i], call.Request, _opened!, call.Sent, now)).Validity;
            if (Clock.Min(validity.Until, _lastPing + validity.FirstLease / 3) < _nextTick) _transport.WakeTimer();
        }
        if (!FitsResume) _log.TooManyHolds();
        var claim = new Claim(call.Request, holds, _log);
        // The grant crossed a cancel, or is a re-entry, to which the parent's owner gives no right.
        if (call.Finished || (call.Parent is not null && grants.Exists(grant => grant.HoldCount > 1)))
        {
            Release(claim);
            return AcquireCall.OwnerHoldsKey;
        }
        call.Claim = claim;
        return null;
    }

    private Error? OnHoldReply(HoldCall call, Error? error)
    {
        var hold = call.Hold;
        if (call.Action == HoldAction.Release)
        {
            // The daemon retries it, but the session may reach a better one first.
            if (error?.Reason is ErrorReason.StoreUnreachable or ErrorReason.StoreRefused && hold.Claims.Count == 0)
            {
                _calls.Retain(call);
                _transport.WakeTimer(); // the session may be free to move now
                return null;
            }
            if (error is { IsUnavailable: true }) error = null;
            if (error is not null && hold.Claims.Count == 0) Acknowledge(hold); // drops whatever count the daemon still has
            // The first attempt released it.
            if (error?.Reason == ErrorReason.CommandForgotten || (call.Repeated && error is { HoldIsGone: true })) error = null;
            OnReleased(hold);
        }
        if (error is { HoldIsGone: true }) _holds.Lose(hold, LockLossReason.StoreLostIt, error.Message);
        if (call.Action == HoldAction.Acknowledge && hold is { Releases: 0, Claims.Count: 0 }) _holds.Remove(hold);
        return error;
    }

    private void OnReleased(Hold hold)
    {
        if (--hold.Releases == 0 && hold.Claims.Count == 0) _holds.Remove(hold);
    }
}
