// SPDX-License-Identifier: Apache-2.0

using Holdfast.Runtime;
using Holdfast.Transport;
using Holdfast.Wire;

namespace Holdfast.Sessions;

/// <summary>What a session asks of its transport. No call blocks or calls back. <see cref="Dialer"/> explains the turns.</summary>
internal interface ISessionTransport : IStreams
{
    int Turn { get; }
    int Round { get; }
    TimeSpan AttemptTimeout { get; }

    void Prefer(int turn);

    void Avoid(int turn);

    void WakeWriter(Candidate? stream);

    /// <summary>The next tick is due earlier than planned.</summary>
    void WakeTimer();

    /// <summary>Whether this TTL is the right one for new locks on such a connection.</summary>
    bool Suits(Terms terms);
}

/// <summary>
/// The state machine of docs/internals/protocol.md. It does no I/O, and every member requires the client's mutex. This part has
/// the timers and the end of the session; Session.Streams.cs has its streams, and Session.Locks.cs the life of a lock.
/// </summary>
internal sealed partial class Session
{
    /// <summary>The session ended before it sent a command, because its connection needs another TTL.</summary>
    public static readonly Error WrongTtl = Error.Unavailable("the connection changes between direct and indirect");

    private const int MaxUnansweredPings = 64;
    private static readonly Error Draining = Error.Unavailable("the daemon or a proxy is shutting down");
    private static readonly Error LateResume = Error.Unavailable("the response to a resume came too late");
    private static readonly Error Expired = Error.Unavailable("no heartbeat was confirmed within the session's TTL");
    private static readonly Error NoDaemon = Error.Unavailable("the connection ended or is silent, and no daemon has resumed the session");
    private static readonly TimeSpan CloseTimeout = TimeSpan.FromSeconds(1), QuickMove = TimeSpan.FromSeconds(2);

    // For an acquire to reach another daemon, if an outage shows only after its connect timeout.
    private static readonly TimeSpan FailoverTime = TimeSpan.FromSeconds(1);

    private readonly Settings _settings;
    private readonly TimeSpan _requestedTtl;
    private readonly Warnings _log;
    private readonly ISessionTransport _transport;
    private readonly ISessionClock _clock;
    private readonly CallTable _calls;
    private readonly HoldTable _holds;

    private SessionOpened? _opened; // the latest
    private SessionValidity _validity = new(default, default, default, default);
    private Terms _terms;
    private Address? _directAt; // where it last had a direct connection
    private TimeSpan _lastPing, _nextTick, _validFor = Clock.Never;
    private TimeSpan _openedAt, _closingSince, _impairedAt, _closeSent, _lastServed; // on the active clock

    private bool _unconfirmed; // the stream resumed the session, and no ping has been answered
    private bool _detached; // it has left its daemon in a way that allows a resume, whatever its terms
    private bool _expired; // on the client's clock; the stream stays only for `lost_ack`
    private bool _closed; // by the application
    private bool _exiting; // the process ends
    private Error? _finishing; // why the stream has only `close` left to send

    public Session(Settings settings, TimeSpan ttl, Warnings log, ISessionTransport transport, ISessionClock clock, Func<double> random)
    {
        (_settings, _requestedTtl, _log, _transport, _clock) = (settings, ttl, log, transport, clock);
        _selector = new DaemonSelector(transport, transport.Turn, random);
        _calls = new CallTable(clock, () => transport.WakeWriter(_selector.Current));
        _holds = new HoldTable(log);
    }

    /// <summary>It takes no new acquires, and ends when it is idle.</summary>
    public bool Retired { get; private set; }

    public bool Ended { get; private set; }
    public bool HasHandles => _holds.WorkOutlivesHolds(_clock.Now) || _holds.All.Any(hold => hold.Used && hold.Claims.Count > 0);

    private bool Established => _opened is not null;
    private bool Idle => _calls.IsEmpty && _holds.All.Count == 0;
    private bool OwesRelease => _holds.All.Any(hold => hold.Claims.Count == 0);

    /// <summary>A close or the exit waits for releases, and has no time for the usual limit of silence.</summary>
    private bool Flushing => (_exiting || (_closed && !HasHandles)) && OwesRelease;

    /// <summary>Does what is due, and returns the time until the next tick.</summary>
    public TimeSpan Tick()
    {
        var now = Advance();
        var least = _clock.Tick() ? TimeSpan.FromMilliseconds(1) : ActiveClock.MaxTick / 10; // or it would spin while time stands still
        var active = _clock.Active;
        var holds = _holds.Sweep(now, _terms.OutlastsStalls);
        _nextTick = Clock.Min(Clock.Min(holds.NextExpiry, _expired ? Clock.Never : _validity.Until), now + ActiveClock.MaxTick);
        if (Online && !_expired && _pings.Count < MaxUnansweredPings)
        {
            var interval = SessionValidity.PingInterval(_settings.FiniteTtl, holds.ShortestLease, _validFor);
            if (Flushing) interval = Clock.Min(interval, CloseTimeout / 4);
            if (now >= _lastPing + interval) Ping(now);
            _nextTick = Clock.Min(_nextTick, _lastPing + interval);
        }
        if (_finishing is not null && active >= _closeSent + CloseTimeout) End(_finishing);
        var streamsDue = now + Clock.Max(TickStreams(holds, now) - active, least);
        ExpireCalls(active);
        _nextTick = Clock.Min(_nextTick, Clock.Min(streamsDue, _giveUpAt));
        return Clock.Max(_nextTick - now, TimeSpan.FromMilliseconds(1));
    }

    /// <summary>Fails the acquires and signals every handle. The session lives on until the last handle is released.</summary>
    public void Close()
    {
        var now = Advance();
        (_closed, Retired, _closingSince) = (true, true, _clock.Active);
        foreach (var call in _calls.Snapshot().OfType<AcquireCall>()) _calls.Abandon(call, Error.Closed);
        foreach (var hold in _holds.All)
        {
            _holds.Check(hold, now); // an earlier loss keeps its reason
            foreach (var claim in hold.Claims) claim.Lose(new Loss(hold.Grant.Key, LockLossReason.SessionClosed, Error.Closed.Message));
        }
        EndIfDone();
        _transport.WakeTimer();
    }

    /// <summary>Sends new acquires to another session.</summary>
    public void Retire() => Retired = true;

    /// <summary>Whether the end of the process should still wait for a release. The limits of a close count from the first call.</summary>
    public bool DelaysExit()
    {
        if (!_exiting)
        {
            (_exiting, _closingSince) = (true, _clock.Active);
            _transport.WakeTimer();
        }
        return !Ended && (HasBackgroundRelease() || (OwesRelease && !ClosingTimedOut()));
    }

    /// <summary>For a session that stops trying.</summary>
    public void WarnOfUndeliveredReleases()
    {
        if (_holds.All.FirstOrDefault(hold => hold is { Claims.Count: 0, Loss: null }) is not { } first) return;
        _log.Warn($"no daemon confirmed the release of \"{first.Grant.Key}\": it may stay locked until its lease ends");
    }

    /// <summary>Ends the session without <c>close</c>, because work may still run under its holds.</summary>
    public void End(Error cause)
    {
        if (Ended) return;
        Ended = true;
        Invalidate(cause);
        _calls.Clear();
        _selector.Drop(worked: true, sameAddress: false, _clock.Active);
    }

    private void Invalidate(Error cause)
    {
        Retired = true;
        foreach (var hold in _holds.All)
        {
            _holds.Lose(hold, cause.Reason == ErrorReason.TakenOver ? LockLossReason.TakenOver : LockLossReason.SessionClosed, cause.Message);
            _holds.Remove(hold);
        }
        foreach (var call in _calls.Snapshot())
        {
            if (call is AcquireCall) _calls.Abandon(call, cause);
            else call.Finish();
        }
        _transport.WakeTimer();
    }

    /// <summary>Loses the locks if the session has expired, and returns the time.</summary>
    private TimeSpan Advance()
    {
        var now = _clock.Now;
        if (now < _validity.Until || Ended || _expired) return now;
        foreach (var hold in _holds.All) _holds.Check(hold, _validity.Until);
        _expired = true;
        Invalidate(Expired);
        if (!Online) End(Expired);
        return now;
    }

    private void OnOpened(SessionOpened opened, TimeSpan sent, TimeSpan now)
    {
        if (_validity.IsResumeLate(sent, now))
        {
            foreach (var lost in opened.Lost) _holds.Lose(lost);
            Leave(LateResume, sameAddress: true, now);
            return;
        }
        var resumed = _unconfirmed = Established;
        _selector.OnOpened(opened.DaemonId, _clock.Active);
        _transport.Prefer(_selector.Current!.Turn);
        _terms = Terms.Granted(_settings, opened, resumed);
        if (_terms.Direct) _directAt = CurrentAddress;
        // After a move this can be earlier than before: the new daemon ends a silent session after its TTL.
        _validity = new SessionValidity(sent, _terms.Ttl, _terms.Grace, opened.SafetyMargin.GetValueOrDefault());
        (_opened, _detached, _impaired, _lastPing) = (opened, false, false, sent);
        foreach (var kept in opened.Kept)
        {
            if (_holds.Find(kept.HoldId) is { Loss: null } hold) hold.Validity.Regrant(sent, now, kept);
        }
        foreach (var lost in opened.Lost) _holds.Lose(lost);
        if (resumed)
        {
            // Those releases began while their holds were valid.
            foreach (var call in _calls.Snapshot().Where(call => call is HoldCall { Action: HoldAction.Release, Hold.Loss: not null })) call.Finish();
            _openedAt = _clock.Active;
            Ping(now);
        }
        if (!_transport.Suits(_terms))
        {
            if (resumed) Retired = true;
            else Finish(WrongTtl);
        }
        if (_settings.Ttl == TimeSpan.Zero && !_terms.Direct) _log.NotDirect();
        _transport.WakeWriter(_selector.Current);
        _transport.WakeTimer();
    }

    private void OnDraining(TimeSpan now)
    {
        if (_leaving || _expired || _finishing is not null) return;
        _holds.Sweep(now, _terms.OutlastsStalls);
        _leaving = _terms.CanDetach ? !Idle && FitsResume : Resumable;
        Retired |= !_leaving;
        if (!_leaving || !_terms.CanDetach) return;
        Ping(now); // the latest renewals, to last through the move
        _calls.AddControl(new() { Detach = new() });
    }

    private void ExtendToLeases()
    {
        foreach (var hold in _holds.All.Where(hold => hold.Loss is null)) _validity.Extend(hold.Validity.LeaseEnd);
    }

    private void Ping(TimeSpan now) => _pings.Enqueue((_calls.AddControl(new() { Ping = new() }), _lastPing = now, _clock.Active));

    private void OnPong(Pong pong, TimeSpan now)
    {
        while (_pings.TryPeek(out var ping) && ping.Id <= pong.RequestId)
        {
            if (_pings.Dequeue().Id != pong.RequestId) continue;
            _validity.Pong(ping.Sent, now);
            foreach (var hold in _holds.All.Where(hold => hold.Loss is null)) hold.Validity.Pong(ping.Sent, now, pong);
            (_unconfirmed, _silent, _validFor) = (false, false, pong.ValidFor ?? Clock.Never);
            _transport.WakeTimer();
        }
        // A daemon reports a change of its health before the pong, so this one has its store and completes the releases.
        if (_impaired) return;
        _selector.OnHealthy();
        foreach (var release in _calls.TakeRetained()) OnReleased(release.Hold);
    }

    private void ExpireCalls(TimeSpan active)
    {
        if (!Established || Serving) _lastServed = active;
        foreach (var call in _calls.Snapshot())
        {
            var age = active - call.Begun;
            if (_expired)
            {
                if (age > Settings.ResponseTimeout) End(Expired); // it sends no ping that would show the silence
            }
            else if (call is AcquireCall acquire)
            {
                if (active > _lastServed + FailoverTime && age > acquire.OutageLimit) _calls.Abandon(call, NoDaemon);
                else if (age > acquire.Wait + Settings.ResponseTimeout) _calls.Abandon(call, Error.NoResponse);
            }
            else if (call is HoldCall other && age > Settings.ResponseTimeout)
            {
                // A failed release would look like work that never started, and be repeated with that work.
                other.Deferred = other.Action == HoldAction.Release
                    || (_terms is { SurvivesBreak: true, Grace.Ticks: 0 } && (!Serving || call.Begun <= _openedAt));
                call.Finish(other.Deferred ? null : Error.NoResponse);
            }
        }
    }

    private void EndIfDone()
    {
        if (Ended || _finishing is not null) return;
        // `close` would free the keys of expired locks too, and so can the end of the stream.
        var done = Idle && !_holds.WorkOutlivesHolds(_clock.Now);
        if (_silent && (done || _expired))
        {
            _transport.Avoid(_selector.Current!.Turn);
            End(NoDaemon);
        }
        else if (!Online && (Idle || OwesNothingLive()) && (Established || _closed)) End(NoDaemon);
        else if (Retired && Serving && done && !_unconfirmed) Finish(Draining);
        else if (_closed && HasHandles) _closingSince = _exiting ? _closingSince : _clock.Active;
        else if (_closed && ClosingTimedOut())
        {
            WarnOfUndeliveredReleases();
            Finish(Error.Closed);
        }
    }

    private bool HasBackgroundRelease() => Array.Exists(_calls.Snapshot(), call => call is { OnFinish: not null, Finished: false });

    // Without a TTL, nothing else ends the repeats of commands that nobody awaits. A grant that they could concern has expired by then.
    private bool OwesNothingLive() =>
        _holds.All.Count == 0 && _clock.Now - _lastPing > 2 * DefaultLease && Array.TrueForAll(_calls.Snapshot(), call => call.Finished);

    private bool ClosingTimedOut()
    {
        var elapsed = _clock.Active - Clock.Max(_closingSince, _impairedAt);
        if (elapsed < CloseTimeout) return false;
        if (HasBackgroundRelease()) return false; // it has its own limit
        // Only the reply to these shows a grant that `close` would not fully undo.
        var mustRelease = _holds.All.Count > 0
            || _calls.Snapshot().OfType<AcquireCall>().Any(call => call.Request.Options.MinHold > TimeSpan.Zero || (Serving && call.Repeated));
        var limit = !Serving ? _settings.ConnectTimeout
            : _impaired || _calls.HasRetained ? QuickMove
            : Clock.Max(_settings.ConnectTimeout, Settings.ResponseTimeout);
        return !mustRelease || elapsed > limit;
    }

    /// <summary>Ends the session, with <c>close</c> if it has a stream.</summary>
    private void Finish(Error cause)
    {
        if (!Online || _leaving) End(cause);
        (_finishing, _closeSent) = (cause, _clock.Active);
        _transport.WakeWriter(_selector.Current);
    }
}
