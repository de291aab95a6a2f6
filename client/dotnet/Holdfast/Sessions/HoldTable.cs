// SPDX-License-Identifier: Apache-2.0

using Holdfast.Runtime;
using Holdfast.Wire;

namespace Holdfast.Sessions;

/// <summary>The unexpired holds of a session, including lost ones under which work may still run.</summary>
internal sealed class HoldTable(Warnings log)
{
    private readonly Dictionary<string, Hold> _byId = [];
    private readonly Dictionary<(string Owner, string Key), Hold> _byOwner = [];

    /// <summary>Holds can be removed during an enumeration.</summary>
    public Dictionary<string, Hold>.ValueCollection All => _byId.Values;

    public Hold? Find(string holdId) => _byId.GetValueOrDefault(holdId);

    public Hold? Find(string owner, string key) => _byOwner.GetValueOrDefault((owner, key));

    public Hold Add(Grant grant, LockRequest request, SessionOpened opened, TimeSpan sent, TimeSpan now)
    {
        var hold = Find(grant.HoldId);
        if (hold is null)
        {
            hold = _byId[grant.HoldId] = _byOwner[(grant.Owner, grant.Key)] = new Hold(grant, request, new HoldValidity(sent, now, grant));
            if (grant.HoldCount <= 1) hold.WarnAt = request.CheckMaxHold(log, opened.DefaultMaxHold, hold.Validity.MaxHoldEnd);
        }
        else if (hold.Loss is null)
        {
            hold.Validity.Regrant(sent, now, grant);
        }
        hold.Lease = Clock.Max(hold.Lease, request.Options.Lease ?? opened.Lease.GetValueOrDefault());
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

    /// <summary>Expires all holds and gives their warnings. Returns the next expiry and the shortest lease of the live ones.</summary>
    public (TimeSpan NextExpiry, TimeSpan ShortestLease) Sweep(TimeSpan now, bool outlastsStalls)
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
        return (next, shortest);
    }
}
