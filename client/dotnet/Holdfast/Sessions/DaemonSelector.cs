// SPDX-License-Identifier: Apache-2.0

using Holdfast.Wire;
using static Holdfast.Runtime.Clock;

namespace Holdfast.Sessions;

/// <summary>What is wrong with a session's current stream.</summary>
internal enum Problem { None, Silent, GoingAway, Impaired }

/// <summary><c>TimeLeft</c> lasts until the session or its first hold expires.</summary>
internal readonly record struct Situation(Problem Problem, TimeSpan TimeLeft);

/// <summary>One stream, on a connection of its own. The dialer maps its turn to an address.</summary>
internal sealed class Candidate(int turn, TimeSpan now)
{
    public readonly int Turn = turn;
    public TimeSpan Since = now; // when it was dialed, or became the current stream
    public TimeSpan? Responded; // the first response to a probe, or the latest to a resume
    public TimeSpan SwitchAt = Never; // of a probe that waits to replace the current stream
    public bool Opened;
    public bool IsOld; // its daemon knows no probes
    public bool GoingAway; // its connection got a GOAWAY
}

/// <summary>Starts and resets streams. No call blocks or calls back.</summary>
internal interface IStreams
{
    void Connect(Candidate stream);

    void Drop(Candidate stream);
}

/// <summary>
/// Decides where a session goes next, and when: "Choosing a daemon" in docs/internals/library-contract.md. While the current stream
/// has a problem, probes ask the candidates in turn, and the first good enough response replaces it. It reads no clock,
/// and <c>random</c> returns a number from 0 to 1.
/// </summary>
internal sealed class DaemonSelector(IStreams streams, int firstTurn, Func<double> random)
{
    private const int MaxProbes = 8, MaxDoublings = 3;
    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1), FirstPause = Second / 20, LongestPause = Second / 2;

    private readonly List<Candidate> _probes = []; // oldest first
    private string? _ownDaemon; // of the last `opened`
    private TimeSpan? _firstOpened;
    private int _nextTurn = firstTurn;
    private int _replacedResumes; // since the last `opened`
    private bool _triedOldDaemon;
    private Problem _searchingFor;
    private TimeSpan _dialTimeout = Second; // as of the last tick
    private TimeSpan _dialPause = FirstPause, _probePause = FirstPause; // the limits of the next pauses
    private TimeSpan _nextDial, _nextProbe, _nextProbeIfRefused;

    /// <summary>The stream that carries the session or its <c>open</c>.</summary>
    public Candidate? Current { get; private set; }

    public TimeSpan NextTick => Current is null ? _nextDial : _searchingFor == Problem.None ? Never : _nextProbe;

    public void OnOpened(string daemonId, TimeSpan now)
    {
        EndSearch();
        Current!.Opened = true;
        _firstOpened ??= now;
        (_ownDaemon, _nextTurn, _replacedResumes) = (daemonId, Current.Turn + 1, 0);
    }

    /// <summary>The current daemon has shown that it is not impaired.</summary>
    public void OnHealthy() => _triedOldDaemon = false;

    /// <summary>Resets all streams. The next one starts at once if this one <paramref name="worked"/>, and otherwise after a pause.</summary>
    public void Drop(bool worked, bool sameAddress, TimeSpan now)
    {
        if (Current is null) return;
        EndSearch();
        streams.Drop(Current);
        // Counting on from the last probe could skip the same candidate in every round.
        (_nextTurn, Current) = (Current.Turn + (sameAddress ? 0 : 1), null);
        if (worked) _dialPause = FirstPause;
        _nextDial = worked ? now : now + Pause(ref _dialPause, Min(_dialTimeout, LongestPause));
    }

    /// <summary>When the current resume counts as silent. An old daemon says nothing before <c>opened</c>, and gets <paramref name="openTimeout"/>.</summary>
    public TimeSpan ResumeSilentAt(TimeSpan timeLeft, TimeSpan openTimeout)
    {
        var timeout = Current!.IsOld ? openTimeout : Current.Responded is null ? DialTimeout(timeLeft) : Second;
        return Max(Current.Since, Current.Responded.GetValueOrDefault()) + timeout * (1 << Math.Min(_replacedResumes, MaxDoublings));
    }

    /// <summary>Returns whether to switch to the probe.</summary>
    public bool OnProbeResponse(Candidate probe, Health health, Situation situation, TimeSpan now)
    {
        if (!_probes.Contains(probe)) return false;
        probe.Responded ??= now;
        var own = health.DaemonId == _ownDaemon; // resumes the session without the store
        var ready = health.Status == HealthStatus.Serving && !IsSlow(probe, situation, now);
        var replaces = situation.Problem switch
        {
            Problem.Silent => own || health.Status is HealthStatus.Pending or HealthStatus.Serving,
            Problem.GoingAway => (own || ready) && !probe.GoingAway,
            Problem.Impaired => ready && !Current!.Opened,
            _ => false,
        };
        if (replaces) return true;
        if (situation.Problem == Problem.Impaired && ready && !own)
        {
            // If the store has just returned for all daemons, the current one is about to say so.
            (probe.SwitchAt, _nextProbe) = (now + Min(DialTimeout(situation.TimeLeft), now - _firstOpened!.Value), now);
        }
        else if (health.Status != HealthStatus.Pending)
        {
            Refuse(probe);
        }
        return false;
    }

    /// <summary>Returns whether to switch to the probe's daemon.</summary>
    public bool OnProbeEnded(Candidate probe, Error cause, Situation situation)
    {
        if (!_probes.Contains(probe)) return false;
        probe.IsOld = cause.Reason == ErrorReason.InvalidField;
        var replaces = probe.IsOld && situation.Problem switch
        {
            Problem.Silent => true,
            Problem.GoingAway => !probe.GoingAway,
            // It cannot say whether it has its store. If it has none, the session comes back and must stay.
            Problem.Impaired => !Interlocked.Exchange(ref _triedOldDaemon, true),
            _ => false,
        };
        if (!replaces) Refuse(probe);
        return replaces;
    }

    /// <summary>Resets all other streams. An old daemon has ended the probe's stream, and gets a new one.</summary>
    public void SwitchTo(Candidate probe, TimeSpan now)
    {
        if (!probe.IsOld) _probes.Remove(probe);
        EndSearch();
        streams.Drop(Current!);
        if (!Current!.Opened) _replacedResumes++;
        Current = probe.IsOld ? Connect(probe.Turn, now) : probe;
        (Current.IsOld, Current.Since, _nextTurn) = (probe.IsOld, now, probe.Turn + 1);
    }

    public void EndSearch()
    {
        while (_probes.Count > 0) DropProbe(_probes[0]);
        _searchingFor = Problem.None;
    }

    /// <summary>Starts the stream or the probe that is due. Returns a probe to switch to, or null.</summary>
    public Candidate? Tick(Situation situation, TimeSpan now)
    {
        _dialTimeout = DialTimeout(situation.TimeLeft);
        if (Current is null || situation.Problem == Problem.None)
        {
            EndSearch();
            if (Current is null && now >= _nextDial) Current = Connect(_nextTurn++, now);
            return null;
        }
        if (_searchingFor != situation.Problem) (_searchingFor, _probePause, _nextProbe, _nextProbeIfRefused) = (situation.Problem, FirstPause, now, now);
        if (_probes.MinBy(probe => probe.SwitchAt) is { } ready && ready.SwitchAt < Never)
        {
            _nextProbe = _nextProbeIfRefused = ready.SwitchAt;
            return now >= ready.SwitchAt ? ready : null;
        }
        if (now >= _nextProbe) StartProbe(situation, now);
        return null;
    }

    private static TimeSpan DialTimeout(TimeSpan timeLeft) => Max(Min(timeLeft / 4, Second), Second / 10);

    private void StartProbe(Situation situation, TimeSpan now)
    {
        if (_probes.Find(probe => IsSlow(probe, situation, now)) is { } slow) DropProbe(slow);
        else if (_probes.Count == MaxProbes) DropProbe(_probes[0]);
        _probes.Add(Connect(_nextTurn++, now));
        // A stream that works is in no hurry, and all clients search at once when the store is down.
        var longest = situation.Problem == Problem.Silent ? Min(_dialTimeout, LongestPause) : Max(Min(situation.TimeLeft / 2, 5 * Second), Second);
        var pause = Pause(ref _probePause, longest);
        (_nextProbeIfRefused, _nextProbe) = (now + pause, now + Max(pause, _dialTimeout));
    }

    /// <summary>Whether the probe's store has taken too long for the two round trips of a resume.</summary>
    private bool IsSlow(Candidate probe, Situation situation, TimeSpan now)
    {
        var limit = Min(situation.TimeLeft / 3, 5 * Second);
        return now - probe.Responded > (Current!.Opened ? limit : Min(limit, (now - Current.Since) / 3));
    }

    private TimeSpan Pause(ref TimeSpan limit, TimeSpan longest)
    {
        longest = Min(longest, limit);
        limit = 2 * longest;
        return longest * random();
    }

    private Candidate Connect(int turn, TimeSpan now)
    {
        var stream = new Candidate(turn, now);
        streams.Connect(stream);
        return stream;
    }

    private void Refuse(Candidate probe)
    {
        DropProbe(probe);
        _nextProbe = _nextProbeIfRefused;
    }

    private void DropProbe(Candidate probe)
    {
        _probes.Remove(probe);
        streams.Drop(probe);
    }
}
