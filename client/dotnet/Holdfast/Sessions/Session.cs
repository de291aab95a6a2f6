// SPDX-License-Identifier: Apache-2.0

using Holdfast.Runtime;
using Holdfast.Transport;
using Holdfast.Wire;

namespace Holdfast.Sessions;

/// <summary>What a session asks of its transport. No call blocks or calls back.</summary>
internal interface ISessionTransport
{
    void WakeWriter();

    /// <summary>The next tick is due earlier than planned.</summary>
    void WakeTimer();

    void DropStream(Error cause);
}

/// <summary>
/// The state machine of docs/protocol.md. It does no I/O, and every member requires the client's mutex. This part has
/// the streams, the timers and the end of the session; Session.Locks.cs has the life of a lock.
/// </summary>
internal sealed partial class Session
{
    public static readonly Error Draining = Error.Unavailable("the daemon or a proxy is shutting down");

    private const int MaxUnansweredPings = 64;
    private static readonly Error Expired = Error.Unavailable("no heartbeat was confirmed within the session's TTL");
    private static readonly Error NoDaemon = Error.Unavailable("the connection ended, and no daemon has resumed the session");
    private static readonly TimeSpan CloseTimeout = TimeSpan.FromSeconds(1), MinAttempt = TimeSpan.FromSeconds(1);

    private readonly Settings _settings;
    private readonly TimeSpan _requestedTtl;
    private readonly Warnings _log;
    private readonly ISessionTransport _transport;
    private readonly ActiveClock _active = new();
    private readonly CallTable _calls;
    private readonly HoldTable _holds;
    private readonly Queue<(ulong Id, TimeSpan Sent)> _pings = new();

    private SessionOpened? _opened; // the latest
    private SessionValidity _validity = new(default, default, default, default);
    private Terms _terms;
    private TimeSpan _openSent, _lastPing, _nextTick, _validFor = Clock.Never;

    // Times on the active clock.
    private TimeSpan _heard, _openedAt, _closingSince;
    private TimeSpan _streamDeadline = Clock.Never; // for `opened`, or for the confirmation of `close`

    private bool _unconfirmed; // the stream resumed the session, and no ping has been answered
    private bool _leaving; // its daemon drains, and the session moves
    private bool _detached; // that daemon has let it go
    private bool _closed; // by the application
    private Error? _finishing; // why the stream has only `close` left to send

    public Session(Settings settings, TimeSpan ttl, Warnings log, ISessionTransport transport)
    {
        (_settings, _requestedTtl, _log, _transport) = (settings, ttl, log, transport);
        _calls = new CallTable(_active, transport.WakeWriter);
        _holds = new HoldTable(log);
    }

    /// <summary>The current stream has been opened.</summary>
    public bool Online { get; private set; }

    /// <summary>It takes no new acquires, and ends when it is idle.</summary>
    public bool Retired { get; private set; }

    public bool Ended { get; private set; }
    public bool Established => _opened is not null;
    public bool Direct => Online && _terms.Direct;
    public bool HasHandles => _holds.All.Any(hold => hold.Used && hold.Claims.Count > 0);

    private bool Serving => Online && !_leaving;
    private bool FitsResume => _holds.All.Count <= CallTable.MaxResumed;
    private bool Resumable => (_terms.SurvivesBreak || _detached) && FitsResume;
    private bool Idle => _calls.IsEmpty && _holds.All.Count == 0;

    /// <summary>Bounds an attempt to open a stream, so that a silent daemon leaves time for another.</summary>
    public void Connecting(TimeSpan timeout) =>
        _streamDeadline = _active.Now + Clock.Min(timeout, Clock.Max(Clock.Remaining(_validity.Until) / 2, MinAttempt));

    public SessionRequest FirstMessage(ClientProcess? process)
    {
        var now = _openSent = Advance();
        _holds.Sweep(now, _terms.OutlastsStalls);
        // A resume of an ended session would list no holds, and so release them.
        if (Ended) throw new OperationCanceledException();
        var open = Terms.Request(_settings, _requestedTtl, process, resuming: Established);
        open.Resume = _opened is null ? null : new SessionResume
        {
            SessionId = _opened.SessionId,
            ResumeSecret = _opened.ResumeSecret,
            StoreId = _opened.StoreId,
            Holds = [.. _holds.All.Select(hold => hold.Describe(now))],
        };
        return new SessionRequest { Open = open, Commands = _calls.Repeat(now) };
    }

    public SessionRequest? NextMessage()
    {
        var now = Advance();
        if (!Online || Ended) return null;
        return _finishing is null ? _calls.NextBatch(now, onlyControl: _leaving) : new SessionRequest { Close = true };
    }

    public void Receive(SessionResponse response)
    {
        var now = Advance();
        if (Ended) return;
        _heard = _active.Now;
        foreach (var next in response.Events)
        {
            var refused = next.Reply?.Error?.Reason == ErrorReason.Draining;
            if (refused || next.Draining is not null) OnDraining(now);
            if (next.Opened is { } opened) OnOpened(opened, now);
            if (next.Reply is { } reply && !(refused && _leaving)) OnReply(reply, now); // otherwise the resume repeats it
            if (next.Pong is { } pong) OnPong(pong, now);
            if (next.Lost is { } lost) _holds.Lose(lost);
            if (next.Detached is not null)
            {
                _leaving = _detached = true;
                ExtendToLeases();
            }
            if (_leaving && (_detached || !_terms.CanDetach))
            {
                _transport.DropStream(Draining);
                return;
            }
        }
        EndIfDone();
    }

    /// <summary>Notes the end of a stream. If the other side cut a direct connection, its daemon applies no TTL.</summary>
    public void Disconnected(Error cause, bool cut, bool statusOk)
    {
        var now = Advance();
        if (_finishing is not null && statusOk) End(_finishing);
        if (cut && Direct) ExtendToLeases();
        _holds.Sweep(now, _terms.OutlastsStalls);
        if (Established ? !Resumable || !cause.AllowsResume(Online) : !cause.IsUnavailable) End(cause);
        (Online, _leaving, _finishing, _streamDeadline) = (false, false, null, Clock.Never);
        _pings.Clear();
        EndIfDone();
    }

    /// <summary>Notes a GOAWAY. Returns whether to resume on a new connection, and otherwise retires the session.</summary>
    public bool GoingAway()
    {
        Advance();
        if (_leaving || _finishing is not null) return false;
        if (Resumable && !Idle) return true;
        Retired = true;
        EndIfDone();
        return false;
    }

    /// <summary>Does what is due, and returns the time until the next tick.</summary>
    public TimeSpan Tick()
    {
        var now = Advance();
        _active.Tick();
        var active = _active.Now;
        ExpireCalls(active);
        var (nextExpiry, shortestLease) = _holds.Sweep(now, _terms.OutlastsStalls);
        EndIfDone();
        _nextTick = Clock.Min(Clock.Min(nextExpiry, _validity.Until), now + ActiveClock.MaxTick);
        if (Online && _pings.Count < MaxUnansweredPings)
        {
            var interval = SessionValidity.PingInterval(_settings.FiniteTtl, shortestLease, _validFor);
            if (now >= _lastPing + interval) Ping(now);
            _nextTick = Clock.Min(_nextTick, _lastPing + interval);
        }
        if (active >= _streamDeadline && _finishing is not null) End(_finishing);
        var silent = _pings.Count > 0 && active - _heard > SessionValidity.SilenceLimit(_settings.FiniteTtl, shortestLease);
        if (active >= _streamDeadline || (silent && Resumable)) _transport.DropStream(Error.NoResponse);
        return Clock.Max(_nextTick - now, TimeSpan.FromMilliseconds(1));
    }

    /// <summary>Fails the acquires and signals every handle. The session lives on until the last handle is released.</summary>
    public void Close()
    {
        var now = Advance();
        (_closed, Retired, _closingSince) = (true, true, _active.Now);
        foreach (var call in _calls.Snapshot().OfType<AcquireCall>()) _calls.Abandon(call, Error.Closed);
        foreach (var hold in _holds.All)
        {
            _holds.Check(hold, now); // an earlier loss keeps its reason
            foreach (var claim in hold.Claims) claim.Lose(new Loss(hold.Grant.Key, LockLossReason.SessionClosed, Error.Closed.Message));
        }
        EndIfDone();
    }

    /// <summary>Ends the session without <c>close</c>, because work may still run under its holds.</summary>
    public void End(Error cause)
    {
        if (Ended) return;
        Ended = Retired = true;
        foreach (var hold in _holds.All)
        {
            _holds.Lose(hold, cause.Reason == ErrorReason.TakenOver ? LockLossReason.TakenOver : LockLossReason.SessionClosed, cause.Message);
            _holds.Remove(hold);
        }
        foreach (var call in _calls.Snapshot()) call.Finish(call is AcquireCall ? cause : null);
        _calls.Clear();
        _transport.DropStream(cause);
        _transport.WakeTimer();
    }

    /// <summary>Ends the session if it has expired, and returns the time.</summary>
    private TimeSpan Advance()
    {
        var now = Clock.Now;
        if (now < _validity.Until || Ended) return now;
        foreach (var hold in _holds.All) _holds.Check(hold, _validity.Until);
        End(Expired);
        return now;
    }

    private void OnOpened(SessionOpened opened, TimeSpan now)
    {
        var resumed = _unconfirmed = Established;
        _terms = Terms.Granted(_settings, opened, resumed);
        // After a move this can be earlier than before: the new daemon ends a silent session after its TTL.
        _validity = new SessionValidity(_openSent, _terms.Ttl, _terms.Grace, opened.SafetyMargin.GetValueOrDefault());
        (_opened, Online, _detached, _lastPing, _streamDeadline) = (opened, true, false, _openSent, Clock.Never);
        foreach (var kept in opened.Kept)
        {
            if (_holds.Find(kept.HoldId) is { Loss: null } hold) hold.Validity.Regrant(_openSent, now, kept);
        }
        foreach (var lost in opened.Lost) _holds.Lose(lost);
        if (resumed)
        {
            // Those releases began while their holds were valid.
            foreach (var call in _calls.Snapshot().Where(call => call is HoldCall { Action: HoldAction.Release, Hold.Loss: not null })) call.Finish();
            _openedAt = _active.Now;
            Ping(now);
        }
        if (_settings.Ttl == TimeSpan.Zero && !_terms.Direct) _log.NotDirect();
        _transport.WakeWriter();
        _transport.WakeTimer();
    }

    private void OnDraining(TimeSpan now)
    {
        if (_leaving || _finishing is not null) return;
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

    private void Ping(TimeSpan now)
    {
        if (_pings.Count == 0) _heard = _active.Now;
        _pings.Enqueue((_calls.AddControl(new() { Ping = new() }), _lastPing = now));
    }

    private void OnPong(Pong pong, TimeSpan now)
    {
        while (_pings.TryPeek(out var ping) && ping.Id <= pong.RequestId)
        {
            if (_pings.Dequeue().Id != pong.RequestId) continue;
            _validity.Pong(ping.Sent, now);
            foreach (var hold in _holds.All.Where(hold => hold.Loss is null)) hold.Validity.Pong(ping.Sent, now, pong);
            (_unconfirmed, _validFor) = (false, pong.ValidFor ?? Clock.Never);
            _transport.WakeTimer();
        }
    }

    private void ExpireCalls(TimeSpan active)
    {
        foreach (var call in _calls.Snapshot())
        {
            var age = active - call.Begun;
            if (call is AcquireCall acquire)
            {
                if (Established && !Serving && age > acquire.OutageLimit) _calls.Abandon(call, NoDaemon);
                else if (age > acquire.Wait + Settings.ResponseTimeout) _calls.Abandon(call, Error.NoResponse);
            }
            else if (call is HoldCall other && age > Settings.ResponseTimeout)
            {
                other.Deferred = _terms is { SurvivesBreak: true, Grace.Ticks: 0 } && (!Online || call.Begun <= _openedAt);
                call.Finish(other.Deferred ? null : Error.NoResponse);
            }
        }
    }

    private void EndIfDone()
    {
        if (Ended || _finishing is not null) return;
        if (!Online && Idle && (Established || _closed)) End(NoDaemon);
        else if (Retired && Serving && Idle && !_unconfirmed) Finish(Draining);
        else if (_closed && HasHandles) _closingSince = _active.Now;
        else if (_closed && ClosingTimedOut()) Finish(Error.Closed);
    }

    private bool ClosingTimedOut()
    {
        var elapsed = _active.Now - _closingSince;
        if (elapsed < CloseTimeout) return false;
        var calls = _calls.Snapshot();
        if (calls.Any(call => call is { OnFinish: not null, Finished: false })) return false; // a background release has its own limit
        // Only the reply to these shows a grant that `close` would not fully undo.
        var mustRelease = _holds.All.Count > 0
            || calls.OfType<AcquireCall>().Any(call => call.Request.Options.MinHold > TimeSpan.Zero || (Serving && call.Repeated));
        return !mustRelease || elapsed > Clock.Max(_settings.ConnectTimeout, Serving ? Settings.ResponseTimeout : TimeSpan.Zero);
    }

    /// <summary>Ends the session, with <c>close</c> if it has a stream.</summary>
    private void Finish(Error cause)
    {
        if (!Serving) End(cause);
        (_finishing, _streamDeadline) = (cause, _active.Now + CloseTimeout);
        _transport.WakeWriter();
    }
}
