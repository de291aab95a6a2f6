// SPDX-License-Identifier: Apache-2.0

using Holdfast.Runtime;
using Holdfast.Wire;

namespace Holdfast.Sessions;

internal sealed record Loss(string Key, LockLossReason Reason, string? Detail = null)
{
    public LockLostException ToException(Exception? inner = null) => new(Key, Reason, Detail, inner);
}

/// <summary>One owner's share of one key in a session.</summary>
internal sealed class Hold(Grant grant, LockRequest request, HoldValidity validity)
{
    public readonly Grant Grant = grant;
    public readonly HoldValidity Validity = validity;
    public readonly List<Claim> Claims = new(1);
    public int Grants; // the daemon's count, less the releases under way; a local re-entry adds none
    public int Releases; // unanswered
    public bool Used; // the application has received it
    public bool Outlived; // it has left the session's table, and a handle is not released yet
    public Loss? Loss;
    public TimeSpan Lease, GrantedAt, MinHoldEnd, WarnAt = Clock.Never;
    public TimeSpan? Feed;

    public bool IsLive => Loss is null && Claims.Count > 0;

    /// <summary>Whether a re-entry asks for nothing that the hold lacks.</summary>
    public bool Covers(LockRequest other) =>
        (other.Mode == Grant.Mode || (other.Mode == Mode.Shared && Grant.Mode == Mode.Exclusive))
        && other.Options.Lease.GetValueOrDefault() <= Lease && (other.Options.HeartbeatTimeout is null || Feed is not null);

    /// <summary>Its entry in a resume.</summary>
    public KnownHold Describe(TimeSpan now) => new()
    {
        Namespace = Grant.Namespace,
        Key = Grant.Key,
        Owner = Grant.Owner,
        HoldId = Grant.HoldId,
        Mode = Grant.Mode,
        Limit = request.Limit,
        Feed = Feed,
        Lease = Lease,
        Count = (uint)(Grants + Releases),
        Valid = Grants == 0 || Loss is not null || now >= Validity.Until ? null : new ValidGrant
        {
            FencingToken = Grant.FencingToken,
            Note = request.Note,
            HeldFor = now - GrantedAt,
            MaxHoldRemaining = Validity.MaxHoldEnd < Clock.Never ? Validity.MaxHoldEnd - now : null,
            MinHoldRemaining = MinHoldEnd > now ? MinHoldEnd - now : null,
        },
    };
}

/// <summary>One handle's use of its holds, from an acquire or a re-entry to its release.</summary>
internal sealed class Claim
{
    // Each handle posts at most two callbacks, which bounds the queue.
    private static readonly CallbackThreads Notifier = new("Holdfast loss", maxThreads: 256, maxQueued: int.MaxValue);
    private readonly Warnings _log;
    private CancellationTokenSource? _lost, _blockLost;

    public Claim(LockRequest request, Hold[] holds, Warnings log)
    {
        (Request, Holds, _log) = (request, holds, log);
        foreach (var hold in holds)
        {
            hold.Claims.Add(this);
            Loss ??= hold.Loss;
        }
    }

    public LockRequest Request { get; }
    public Hold[] Holds { get; }
    public string Owner => Holds[0].Grant.Owner;
    public Loss? Loss { get; private set; }
    public bool Released { get; set; }

    /// <summary>The enclosing claim whose owner it uses.</summary>
    public Claim? Parent { get; set; }

    /// <summary>A nested acquire uses its owner.</summary>
    public bool HasChild { get; set; }

    public CancellationToken Lost => TokenOf(ref _lost);

    /// <summary>Stops a scoped block. A token runs its callbacks in turn, so those of <see cref="Lost"/> could delay that.</summary>
    public CancellationToken BlockLost => TokenOf(ref _blockLost);

    /// <summary>Every token that it has returned is cancelled.</summary>
    public bool Notified => Loss is not null && _lost?.IsCancellationRequested != false && _blockLost?.IsCancellationRequested != false;

    public void Lose(Loss loss)
    {
        if (Loss is not null) return;
        Loss = loss;
        if (_lost is not null) Notifier.Post(() => Notify(_lost));
        if (_blockLost is not null) Notifier.Post(() => Notify(_blockLost));
    }

    private CancellationToken TokenOf(ref CancellationTokenSource? source) => Loss is null ? (source ??= new()).Token : new(canceled: true);

    private void Notify(CancellationTokenSource source)
    {
        try
        {
            source.Cancel();
        }
        catch (AggregateException e)
        {
            _log.Warn($"a callback for the loss of \"{Loss!.Key}\" failed", e);
        }
    }
}
