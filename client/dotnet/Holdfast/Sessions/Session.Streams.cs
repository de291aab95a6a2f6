// SPDX-License-Identifier: Apache-2.0

using Holdfast.Runtime;
using Holdfast.Transport;
using Holdfast.Wire;

namespace Holdfast.Sessions;

// A session's streams: what goes out and comes in on each, what is wrong with the current one, and the move to the next.
internal sealed partial class Session
{
    private static readonly TimeSpan StableStream = TimeSpan.FromSeconds(1); // one that ends sooner is a failed attempt
    private static readonly TimeSpan DefaultLease = TimeSpan.FromSeconds(30);

    private readonly DaemonSelector _selector;

    // The current stream's state.
    private readonly Queue<(ulong Id, TimeSpan Sent, TimeSpan Active)> _pings = new();
    private TimeSpan? _openSent;
    private bool _impaired;
    private bool _silent; // for long enough that calls count it as absent
    private bool _leaving; // its daemon drains, and the session moves
    private bool _pinned; // a better daemon exists, but the session's locks cannot move

    // Of the attempts to open a new session.
    private int _openFailures;
    private Error? _openFailure;
    private TimeSpan _giveUpAt = Clock.Never;

    /// <summary>Where the session takes acquires, if it does now.</summary>
    public int? ServingTurn => Serving && !Retired ? _selector.Current!.Turn : null;

    /// <summary>The current stream has been opened.</summary>
    private bool Online => _selector.Current is { Opened: true };
    private Address CurrentAddress => _settings.Addresses[_selector.Current!.Turn % _settings.Addresses.Length];
    private bool Serving => Online && !_leaving && !_silent;
    private bool FitsResume => _holds.All.Count <= CallTable.MaxResumed;
    private bool Resumable => (_terms.SurvivesBreak || _detached) && FitsResume && !_expired;
    private bool CanMove => Resumable || (FitsResume && !_holds.All.Any(hold => hold.Grants > 0));

    /// <summary>Returns what the stream has to send, or null.</summary>
    public SessionRequest? NextMessage(Candidate stream, bool first, ClientProcess? process)
    {
        var now = Advance();
        if (Ended) return null;
        if (stream != _selector.Current) return first ? ProbeMessage() : null;
        if (_openSent is null) return OpenMessage(process, now);
        if (!Online) return null;
        return _finishing is null ? _calls.NextBatch(now, onlyControl: _leaving) : new SessionRequest { Close = true };
    }

    public void Receive(Candidate stream, SessionResponse response)
    {
        var now = Advance();
        foreach (var next in response.Events)
        {
            if (Ended) return;
            if (stream == _selector.Current)
            {
                OnEvent(stream, next, now);
            }
            else if (next.Health is { } health)
            {
                if (_selector.OnProbeResponse(stream, health, Assess(now), _clock.Active)) SwitchTo(stream);
                _transport.WakeTimer();
            }
        }
        EndIfDone();
    }

    public void OnGoAway(Candidate stream)
    {
        if (stream.GoingAway) return;
        stream.GoingAway = true;
        _transport.WakeTimer();
    }

    /// <summary>Notes the end of a stream that was not dropped. If the other side cut a direct connection, its daemon applies no TTL.</summary>
    public void OnStreamEnd(Candidate stream, Error cause, bool cut)
    {
        var now = Advance();
        if (Ended) return;
        _transport.WakeTimer();
        if (stream != _selector.Current)
        {
            if (_selector.OnProbeEnded(stream, cause, Assess(now))) SwitchTo(stream);
        }
        else if (_finishing is not null && (cause.Status == StatusCode.Ok || _finishing == WrongTtl))
        {
            End(_finishing);
        }
        else
        {
            var direct = Online && _terms.Direct;
            if (direct && cut) ExtendToLeases();
            // Only that daemon watches this process, and has kept its holds through a stall.
            var sameAddress = direct && cause is { Reason: ErrorReason.Unspecified, Status: not StatusCode.Ok };
            Leave(cause.Status == StatusCode.Ok ? Error.Unavailable("the daemon ended the stream") : cause, sameAddress, now);
        }
    }

    private SessionRequest OpenMessage(ClientProcess? process, TimeSpan now)
    {
        _openSent = now;
        _holds.Sweep(now, _terms.OutlastsStalls);
        var open = Terms.Request(_settings, TtlToRequest(), process, resuming: Established);
        open.Resume = _opened is null ? null : new SessionResume
        {
            SessionId = _opened.SessionId,
            ResumeSecret = _opened.ResumeSecret,
            StoreId = _opened.StoreId,
            Holds = [.. _holds.All.Select(hold => hold.Describe(now))],
        };
        return new SessionRequest { Open = open, Commands = _calls.Repeat(now) };
    }

    // A daemon keeps the TTL of the first resume that it gets, which is before `opened` can tell whether the connection is direct.
    private TimeSpan TtlToRequest() =>
        _settings.AutomaticTtl && _requestedTtl == TimeSpan.Zero && _directAt is not null && CurrentAddress != _directAt && !CurrentAddress.IsUnix
            ? Settings.IndirectLockTtl
            : _requestedTtl;

    private SessionRequest ProbeMessage()
    {
        var probe = _holds.All.Where(hold => hold.Loss is null).MinBy(hold => hold.Validity.Until)?.Grant is { } held
            ? new Probe { Namespace = held.Namespace, Key = held.Key, StoreId = _opened!.StoreId }
            : new Probe { Namespace = _settings.Namespace, Key = _calls.Snapshot().OfType<AcquireCall>().FirstOrDefault()?.Request.Keys[0] ?? "" };
        // Without the ping, a relay that knows no probes could drop the message as empty.
        return new SessionRequest { Probe = probe, Commands = [new() { Ping = new() }] };
    }

    private void OnEvent(Candidate stream, SessionEvent next, TimeSpan now)
    {
        if (next.Health is { } health)
        {
            (stream.Responded, _impaired) = (_clock.Active, health.Status == HealthStatus.Impaired);
            // A daemon can take seconds to notice that its store is silent. A close then gets its time to move, once.
            if (_impaired && _impairedAt <= _closingSince) _impairedAt = _clock.Active;
            _transport.WakeTimer();
        }
        if (next.Opened is { } opened && _openSent is { } sent) OnOpened(opened, sent, now);
        if (!Online) return;
        var refused = next.Reply?.Error?.Reason == ErrorReason.Draining;
        if (refused || next.Draining is not null) OnDraining(now);
        if (next.Reply is { } reply && !(refused && _leaving)) OnReply(reply, now); // otherwise the resume repeats it
        if (next.Pong is { } pong) OnPong(pong, now);
        if (next.Lost is { } lost) _holds.Lose(lost);
        if (next.Detached is not null)
        {
            _leaving = _detached = true;
            ExtendToLeases();
        }
        if (_leaving && (_detached || !_terms.CanDetach)) Leave(Draining, sameAddress: false, now);
    }

    /// <summary>Does what is due for the streams, and returns when more is, on the active clock.</summary>
    private TimeSpan TickStreams(HoldTimes holds, TimeSpan now)
    {
        var active = _clock.Active;
        if (!Established && active >= SilentAt(holds, now)) Leave(Error.NoResponse, sameAddress: false, now);
        if (now >= _giveUpAt) End(_openFailure!);
        // A short lease makes a stream silent after a delay that should fail no call.
        _silent = Online && (Resumable || Idle || _expired) && active >= SilentAt(holds, now, least: TimeSpan.FromSeconds(1));
        var goingAway = Online && !_leaving && _selector.Current!.GoingAway;
        Retired |= (goingAway && !Resumable) || ((goingAway || _silent) && Idle);
        EndIfDone();
        if (Ended || _giveUpAt < Clock.Never) return Clock.Never;
        if (_selector.Tick(Assess(holds, now), active) is { } probe) SwitchTo(probe);
        return SilentAt(holds, now) is var silentAt && silentAt > active ? Clock.Min(silentAt, _selector.NextTick) : _selector.NextTick;
    }

    private Situation Assess(TimeSpan now) => Assess(_holds.Sweep(now, _terms.OutlastsStalls), now);

    private Situation Assess(HoldTimes holds, TimeSpan now) => new(_selector.Current switch
    {
        null => Problem.None,
        _ when !Established || _expired || _finishing is not null || (Retired && Idle) => Problem.None,
        _ when Resumable && _clock.Active >= SilentAt(holds, now) => Problem.Silent,
        _ when _leaving || (_pinned && !CanMove) => Problem.None,
        { Opened: true, GoingAway: true } when Resumable => Problem.GoingAway,
        _ => _impaired ? Problem.Impaired : Problem.None,
    }, TimeLeft(holds, now));

    private TimeSpan TimeLeft(HoldTimes holds, TimeSpan now) => Clock.Min(holds.NextExpiry, _validity.Until) - now;

    /// <summary>When the current stream counts as silent, on the active clock.</summary>
    private TimeSpan SilentAt(HoldTimes holds, TimeSpan now, TimeSpan least = default)
    {
        if (_selector.Current is not { } stream) return Clock.Never;
        if (!Established) return stream.Since + _transport.AttemptTimeout;
        if (!Online) return _selector.ResumeSilentAt(TimeLeft(holds, now), _transport.AttemptTimeout);
        if (!_pings.TryPeek(out var oldest)) return Clock.Never;
        var limit = Clock.Max((holds.ShortestLease < Clock.Never ? holds.ShortestLease : DefaultLease) / 6, least);
        if (Flushing) limit = Clock.Min(limit, CloseTimeout);
        return oldest.Active + (_terms.Ttl > TimeSpan.Zero ? Clock.Min(limit, _terms.Ttl / 4) : limit);
    }

    /// <summary>Gives up the current stream without a successor, and ends the session unless another stream can continue it.</summary>
    private void Leave(Error cause, bool sameAddress, TimeSpan now)
    {
        var (stream, active) = (_selector.Current!, _clock.Active);
        if (!sameAddress) _transport.Avoid(stream.Turn);
        _holds.Sweep(now, _terms.OutlastsStalls);
        if (Established ? !Resumable || !cause.AllowsResume(Online) : !cause.IsUnavailable) End(cause);
        _selector.Drop(worked: !Established || (stream.Opened && active - stream.Since >= StableStream), sameAddress, active);
        ForgetStream();
        if (!Established)
        {
            _openFailure = cause.Or(_openFailure);
            // The pause limits the rate of attempts, however many callers retry.
            if (++_openFailures >= _transport.Round) _giveUpAt = now + Clock.Backoff(0);
        }
        EndIfDone();
        if (!Ended && stream.Opened && cause != Draining) _log.Warn($"the connection ended, resuming the session: {cause.Message}");
    }

    private void SwitchTo(Candidate probe)
    {
        _transport.Prefer(probe.Turn); // also for the session that replaces an idle or pinned one
        if (!CanMove)
        {
            Retired = _pinned = true;
            _selector.EndSearch();
            return;
        }
        if (Online && !Idle && (_impaired || _silent)) _log.Warn($"the daemon is {(_silent ? "silent" : "impaired")}, resuming the session on another connection");
        _detached = true;
        _selector.SwitchTo(probe, _clock.Active);
        ForgetStream();
        _transport.WakeWriter(_selector.Current);
    }

    private void ForgetStream()
    {
        (_openSent, _finishing) = (null, null);
        _impaired = _silent = _leaving = _pinned = false;
        _pings.Clear();
        _transport.WakeTimer();
    }
}
