// SPDX-License-Identifier: Apache-2.0

using Holdfast.Wire;
using static Holdfast.Runtime.Clock;

namespace Holdfast.Sessions;

/// <summary>Until when the client may rely on a hold; see docs/internals/protocol.md. What has expired is never extended.</summary>
internal sealed class HoldValidity
{
    private readonly TimeSpan _received;
    private TimeSpan _margin;
    private uint _leaseClass;

    public HoldValidity(TimeSpan sent, TimeSpan now, Grant grant)
    {
        (_received, FirstLease) = (now, grant.Lease.GetValueOrDefault());
        Apply(sent, grant);
    }

    public TimeSpan FirstLease { get; }
    public TimeSpan LeaseEnd { get; private set; }
    public TimeSpan MaxHoldEnd { get; private set; } = Never;
    public TimeSpan Until => Min(LeaseEnd, MaxHoldEnd);

    /// <summary>The last lease is cut to the max hold but counted from another request, so the two can differ slightly.</summary>
    public bool EndsAtMaxHold => MaxHoldEnd <= LeaseEnd + _margin;

    /// <summary>Applies the grant of a re-entry or a resume.</summary>
    public void Regrant(TimeSpan sent, TimeSpan now, Grant grant)
    {
        if (now < Until) Apply(sent, grant);
    }

    public void Pong(TimeSpan sent, TimeSpan now, Pong pong)
    {
        if (now >= Until || sent <= _received) return;
        if (_leaseClass == 0 && pong.ValidFor is { } validFor) LeaseEnd = Max(LeaseEnd, sent + validFor - _margin);
        foreach (var entry in pong.Classes)
        {
            if (entry.LeaseClass != _leaseClass) continue;
            LeaseEnd = Max(LeaseEnd, sent + entry.ValidFor.GetValueOrDefault() - entry.SafetyMargin.GetValueOrDefault());
        }
    }

    private void Apply(TimeSpan sent, Grant grant)
    {
        var margin = grant.SafetyMargin.GetValueOrDefault();
        var start = sent + grant.Waited.GetValueOrDefault() - margin;
        (_margin, _leaseClass) = (Max(_margin, margin), grant.LeaseClass);
        LeaseEnd = Max(LeaseEnd, start + grant.Lease.GetValueOrDefault());
        MaxHoldEnd = Min(MaxHoldEnd, start + grant.MaxHoldRemaining ?? Never);
    }
}

/// <summary>Until when the client may rely on a session. With a TTL of 0 it never expires.</summary>
internal sealed class SessionValidity(TimeSpan opened, TimeSpan ttl, TimeSpan grace, TimeSpan margin)
{
    private readonly TimeSpan _span = Max(ttl, grace) - margin;

    public TimeSpan Until { get; private set; } = ttl == TimeSpan.Zero ? Never : opened + Max(ttl, grace) - margin;

    public void Pong(TimeSpan sent, TimeSpan now)
    {
        if (now < Until) Extend(sent + _span);
    }

    public void Extend(TimeSpan until) => Until = Max(Until, until);

    /// <summary>Whether accepting a resume would end the session earlier, and leave too little time for a pong.</summary>
    public bool IsResumeLate(TimeSpan sent, TimeSpan now) => Until < Never && sent + _span < Until && now - sent >= 0.9 * _span;

    /// <summary>Lets two pings fail, and shrinks while the last pong shows a late renewal.</summary>
    public static TimeSpan PingInterval(TimeSpan ttl, TimeSpan shortestLease, TimeSpan validFor) =>
        Max(Min(ttl / 3, shortestLease / (validFor < shortestLease / 2 ? 10 : 3)), TimeSpan.FromMilliseconds(20));
}
