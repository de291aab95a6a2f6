// SPDX-License-Identifier: Apache-2.0

using Holdfast.Runtime;
using Holdfast.Wire;

namespace Holdfast.Sessions;

/// <summary>
/// A session's unanswered commands. Request ids are assigned on sending, because the daemon tolerates only so many gaps
/// between them. <c>wake</c> tells the stream that there is something to send.
/// </summary>
internal sealed class CallTable(ISessionClock clock, Action wake)
{
    /// <summary>The most holds, and the most commands, in a resume.</summary>
    public const int MaxResumed = 4096;

    private const int MaxBatch = 256, MaxReissues = 4;
    private const int MaxRepeatedBytes = 4 << 20; // leaves half of a resume to the holds

    private readonly string _idPrefix = Guid.NewGuid().ToString("N");
    private readonly Dictionary<ulong, Call> _inFlight = [];
    private readonly Dictionary<(string Owner, string Key), int> _wanted = [];
    private readonly Queue<SessionCommand> _control = new(); // pings, cancels and detach, which go first
    private readonly List<Call> _queued = [];
    private readonly List<HoldCall> _retained = [];
    private ulong _lastCommand, _lastRequest;

    public bool IsEmpty => _queued.Count + _inFlight.Count == 0;

    public bool HasRetained => _retained.Count > 0;

    public Call[] Snapshot() => [.. _queued, .. _inFlight.Values];

    /// <summary>Whether an unanswered acquire names this owner and key.</summary>
    public bool Wants(string owner, string key) => _wanted.ContainsKey((owner, key));

    public T Add<T>(T call) where T : Call
    {
        (call.CommandId, call.RequestId, call.Begun) = ($"{_idPrefix}{++_lastCommand}", 0, clock.Active);
        CountWanted(call, 1);
        _queued.Add(call);
        wake();
        return call;
    }

    public ulong AddControl(SessionCommand command)
    {
        _control.Enqueue(command);
        wake();
        return command.RequestId = ++_lastRequest;
    }

    /// <summary>Repeats a first attempt under a new id. A busy daemon of 0.1.0 mistakes some new ids for forgotten ones.</summary>
    public bool Reissue(Call call)
    {
        if (call.Repeated || call is AcquireCall { Finished: true } || ++call.Reissues > MaxReissues) return false;
        Add(call);
        return true;
    }

    /// <summary>Fails the call for its caller. An acquire is withdrawn; other commands still run.</summary>
    public void Abandon(Call call, Error error)
    {
        if (call is AcquireCall { Finished: false })
        {
            if (call.RequestId != 0) AddControl(new() { Cancel = new() { CancelledRequestId = call.RequestId } });
            else if (!call.Repeated && _queued.Remove(call)) CountWanted(call, -1);
        }
        call.Finish(error);
    }

    /// <summary>Removes the call that a reply is for.</summary>
    public Call? Take(ulong requestId)
    {
        if (_inFlight.Remove(requestId, out var call)) CountWanted(call, -1);
        return call;
    }

    /// <summary>Keeps an answered release for the next resume. Its hold stays in the session meanwhile, which bounds their number.</summary>
    public void Retain(HoldCall release) => _retained.Add(release);

    public HoldCall[] TakeRetained()
    {
        HoldCall[] releases = [.. _retained];
        _retained.Clear();
        return releases;
    }

    public SessionRequest? NextBatch(TimeSpan now, bool onlyControl)
    {
        var count = onlyControl ? 0 : Math.Min(_queued.Count, MaxBatch);
        if (count + _control.Count == 0) return null;
        var message = new SessionRequest();
        while (message.Commands.Count < MaxBatch && _control.TryDequeue(out var command)) message.Commands.Add(command);
        for (var i = 0; i < count; i++) message.Commands.Add(Send(_queued[i], now));
        _queued.RemoveRange(0, count);
        return message;
    }

    /// <summary>The commands of a resume: acquires last, otherwise in their order. Those that do not fit are queued again.</summary>
    public List<SessionCommand> Repeat(TimeSpan now)
    {
        var calls = _inFlight.Values.Concat(TakeRetained()).OrderBy(call => (call is AcquireCall, call.RequestId)).ToList();
        _inFlight.Clear();
        _control.Clear();
        var (commands, writer, bytes) = (new List<SessionCommand>(), new WireWriter(), 0);
        foreach (var call in calls)
        {
            (call.Repeated, call.RequestId) = (true, 0);
            if (commands.Count == MaxResumed || bytes > MaxRepeatedBytes) continue;
            commands.Add(Send(call, now));
            bytes += writer.Frame(commands[^1]).Length;
        }
        _queued.InsertRange(0, calls[commands.Count..]);
        return commands;
    }

    public void Clear()
    {
        _queued.Clear();
        _retained.Clear();
        _inFlight.Clear();
    }

    private SessionCommand Send(Call call, TimeSpan now)
    {
        var command = call.Command(now);
        command.RequestId = call.RequestId = ++_lastRequest;
        call.Sent = now;
        _inFlight[call.RequestId] = call;
        return command;
    }

    private void CountWanted(Call call, int change)
    {
        if (call is not AcquireCall { Owner: { Length: > 0 } owner } acquire) return;
        foreach (var key in acquire.Request.Keys)
        {
            if ((_wanted[(owner, key)] = _wanted.GetValueOrDefault((owner, key)) + change) == 0) _wanted.Remove((owner, key));
        }
    }
}
