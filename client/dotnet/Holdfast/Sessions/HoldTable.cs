// SPDX-License-Identifier: Apache-2.0

using Holdfast.Runtime;
using Holdfast.Wire;

namespace Holdfast.Sessions;

/// <summary>The next expiry and the shortest lease of the live holds.</summary>
internal readonly record struct HoldTimes(TimeSpan NextExpiry, TimeSpan ShortestLease);

/// <summary>The unexpired holds of a session, including lost ones under which work may still run.</summary>
internal sealed class HoldTable(Warnings log)
{
    private readonly Dictionary<string, Hold> _byId = [];
    private readonly Dictionary<(string Owner, string Key), Hold> _byOwner = [];
    private int _outlived;
    private TimeSpan _outlivedUntil;

    /// <summary>Holds can be removed during an enumeration.</summary>
    public Dictionary<string, Hold>.ValueCollection All => _byId.Values;

    public Hold? Find(string holdId) => _byId.GetValueOrDefault(holdId);

    public Hold? Find(string owner, string key) => _byOwner.GetValueOrDefault((owner, key));

    /// <summary>Whether work may still run under an expired hold that the daemon may still have.</summary>
    public bool WorkOutlivesHolds(TimeSpan now) => _outlived > 0 && now < _outlivedUntil;

    /// <summary>Notes that a handle of the hold was released.</summary>
    public void Unclaim(Hold hold, Claim claim)
    {
        hold.Claims.Remove(claim);
        if (hold is { Outlived: true, Claims.Count: 0 }) (hold.Outlived, _outlived) = (false, _outlived - 1);
    }

    public Hold Add(Grant grant, LockRequest request, SessionOpened opened, TimeSpan sent, TimeSpan now)
    {
        var hold = Find(grant.HoldId);
        if (hold is null)
        {
            hold = _byId[grant.HoldId] = _byOwner[(grant.Owner, grant.Key)] = new Hold(grant, request, new HoldValidity(sent, now, grant));
            hold.GrantedAt = now;
            if (grant.HoldCount <= 1) hold.WarnAt = request.CheckMaxHold(log, opened.DefaultMaxHold, hold.Validity.MaxHoldEnd);
        }
        else if (hold.Loss is null)
        {
            hold.Validity.Regrant(sent, now, grant);
        }
        hold.Lease = Clock.Max(hold.Lease, request.Lease ?? opened.Lease.GetValueOrDefault());
        hold.Feed ??= request.Options.HeartbeatTimeout;
        hold.MinHoldEnd = Clock.Max(hold.MinHoldEnd, now + request.Options.MinHold.GetValueOrDefault());
        hold.Grants++;
        return hold;
    }

    public void Remove(Hold hold)
    {
        var grant = hold.Grant;
        if (Find(grant.HoldId) == hold) _byId.Remove(grant.HoldId);
        if (Find(grant.Owner, grant.Key) == hold) _byOwner.Remove((grant.Owner, grant.Key));
        if (hold is not { Outlived: false, Claims.Count: > 0 }) return;
        // The daemon's max hold ends later than the client's, but by less than a lease.
        _outlivedUntil = Clock.Max(_outlived == 0 ? TimeSpan.Zero : _outlivedUntil, hold.Validity.MaxHoldEnd + hold.Validity.FirstLease);
        (hold.Outlived, _outlived) = (true, _outlived + 1);
    }

    public void Lose(Hold? hold, LockLossReason reason, string? detail = null)
    {
        if (hold is not { Loss: null }) return;
        hold.Loss = new Loss(hold.Grant.Key, reason, detail);
        foreach (var claim in hold.Claims) claim.Lose(hold.Loss);
        if (hold.Used && hold.Claims.Count > 0) log.Warn(hold.Loss.ToException().Message);
    }

    public void Lose(Lost lost) => Lose(Find(lost.HoldId), (LockLossReason)lost.Reason);

    /// <summary>Loses the hold if its validity has ended.</summary>
    public void Check(Hold hold, TimeSpan now)
    {
        if (now < hold.Validity.Until || !hold.IsLive) return;
        if (hold.Validity.EndsAtMaxHold) Lose(hold, LockLossReason.MaxHold);
        else Lose(hold, LockLossReason.LeaseExpired, "no renewal was confirmed in time: the daemon, its store or this process's thread pool stalled");
    }

    /// <summary>Also removes an expired hold, unless the daemon goes on renewing it for work that may still run.</summary>
    public void Expire(Hold hold, TimeSpan now, bool outlastsStalls)
    {
        Check(hold, now);
        var renewed = outlastsStalls && hold.Loss is null or { Reason: LockLossReason.LeaseExpired };
        if (now >= (renewed ? hold.Validity.MaxHoldEnd : hold.Validity.Until)) Remove(hold);
    }

    /// <summary>Expires all holds and gives their warnings.</summary>
    public HoldTimes Sweep(TimeSpan now, bool outlastsStalls)
    {
        var (next, shortest) = (Clock.Never, Clock.Never);
        foreach (var hold in All)
        {
            Expire(hold, now, outlastsStalls);
            if (!hold.IsLive) continue;
            (next, shortest) = (Clock.Min(next, hold.Validity.Until), Clock.Min(shortest, hold.Validity.FirstLease));
            if (now < hold.WarnAt) continue;
            hold.WarnAt = Clock.Never;
            log.NearMaxHold(hold.Grant.Key);
        }
        return new(next, shortest);
    }
}
