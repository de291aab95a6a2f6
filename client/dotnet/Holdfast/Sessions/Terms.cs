// SPDX-License-Identifier: Apache-2.0

using Holdfast.Transport;
using Holdfast.Wire;

namespace Holdfast.Sessions;

/// <summary>How a session behaves until its next <c>opened</c>.</summary>
internal readonly record struct Terms(bool SurvivesBreak, bool CanDetach, bool Direct, TimeSpan Ttl, TimeSpan Grace)
{
    private const string Resume = "resume", Detach = "detach", Health = "health";

    // A daemon with neither feature accepts a moving session only with a grace. This is the shortest.
    private static readonly TimeSpan FallbackGrace = TimeSpan.FromSeconds(2);

    /// <summary>The daemon renews the holds for as long as this process lives.</summary>
    public bool OutlastsStalls => Direct && Ttl == TimeSpan.Zero;

    public static SessionOpen Request(Settings settings, TimeSpan ttl, ClientProcess? process, bool resuming)
    {
        var open = new SessionOpen { Protocol = 1, ClientName = settings.Name, Ttl = ttl, ReconnectGrace = GraceOf(settings, resuming) };
        if (settings.ReleaseOnDisconnect) open.Features = [Detach];
        else if (settings.Grace is null) (open.Features, open.Process) = ([Resume, Detach], process);
        open.Features.Add(Health);
        return open;
    }

    public static Terms Granted(Settings settings, SessionOpened opened, bool resumed)
    {
        var terms = new Terms { Ttl = opened.Ttl.GetValueOrDefault() };
        if (opened.Features.Contains(Resume)) return terms with { SurvivesBreak = true, CanDetach = true, Direct = opened.Direct };
        if (opened.Features.Contains(Detach)) return terms with { CanDetach = true };
        // Without a TTL, the client cannot tell when a grace began.
        return GraceOf(settings, resumed) is { } grace ? terms with { Grace = grace, SurvivesBreak = terms.Ttl > TimeSpan.Zero } : terms;
    }

    private static TimeSpan? GraceOf(Settings settings, bool resuming) => settings.Grace ?? (resuming ? FallbackGrace : null);
}
