// SPDX-License-Identifier: Apache-2.0

using System.Net;
using System.Threading.Channels;
using Holdfast.Runtime;
using Holdfast.Transport;
using Holdfast.Wire;

namespace Holdfast.Sessions;

/// <summary>
/// Runs the streams that one session asks for. The I/O needs the thread pool, so the timers, which report losses, run
/// on a thread of their own.
/// </summary>
internal sealed class SessionTransport : ISessionTransport
{
    private static readonly TimeSpan ReturnInterval = TimeSpan.FromSeconds(5); // between two checks of the local daemon

    private readonly Lock _gate;
    private readonly Dialer _dialer;
    private readonly Func<Terms, bool> _suits;
    private readonly ManualResetEventSlim _timer = new(false, spinCount: 0);
    private readonly Dictionary<Candidate, RequestStream> _streams = []; // until their connections are closed
    private readonly TaskCompletionSource _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public SessionTransport(Lock gate, Dialer dialer, Warnings log, TimeSpan ttl, Func<Terms, bool> suits)
    {
        (_gate, _dialer, _suits) = (gate, dialer, suits);
        Session = new Session(dialer.Settings, ttl, log, this, new ActiveClock(), Random.Shared.NextDouble);
    }

    public Session Session { get; }

    public int Turn => _dialer.Turn;
    public int Round => _dialer.Round;
    public TimeSpan AttemptTimeout => _dialer.AttemptTimeout;

    public void Prefer(int turn) => _dialer.Prefer(turn);

    public void Avoid(int turn) => _dialer.Avoid(turn);

    public void WakeTimer() => _timer.Set();

    public bool Suits(Terms terms) => _suits(terms);

    public void WakeWriter(Candidate? stream)
    {
        if (stream is not null) _streams.GetValueOrDefault(stream)?.Ready.Writer.TryWrite(true);
    }

    public void Connect(Candidate stream)
    {
        var request = _streams[stream] = new RequestStream(_gate, Session, stream);
        _ = Background.Run(() => RunStreamAsync(stream, request));
    }

    public void Drop(Candidate stream)
    {
        if (!_streams.TryGetValue(stream, out var request)) return;
        request.Ready.Writer.TryComplete();
        _ = request.Dropped.CancelAsync();
    }

    /// <summary>Completes when the session has ended and its connections are closed.</summary>
    public Task RunAsync()
    {
        new Thread(KeepTime) { Name = "Holdfast timer", IsBackground = true }.UnsafeStart();
        if (_dialer.Settings.Addresses is [{ IsLocal: true }, _, ..]) _ = ReturnToLocalAsync();
        return _ended.Task;
    }

    /// <summary>Retires the session once it is elsewhere and the daemon at the first address serves.</summary>
    private async Task ReturnToLocalAsync()
    {
        var count = _dialer.Settings.Addresses.Length;
        while (await Task.WhenAny(_ended.Task, Task.Delay(ReturnInterval)).ConfigureAwait(false) != _ended.Task)
        {
            int turn;
            lock (_gate) turn = Session.ServingTurn ?? 0;
            if (turn % count == 0 || !await FailureDetector.PreferIfServingAsync(_dialer, (turn / count + 1) * count, default).ConfigureAwait(false)) continue;
            lock (_gate) Session.Retire();
        }
    }

    private void KeepTime()
    {
        for (TimeSpan pause; ; _timer.Wait((int)Math.Ceiling(pause.TotalMilliseconds)))
        {
            lock (_gate)
            {
                _timer.Reset();
                if (Session.Ended && _streams.Count == 0) break;
                pause = Session.Ended ? ActiveClock.MaxTick : Session.Tick();
            }
        }
        _ended.SetResult();
    }

    private async Task RunStreamAsync(Candidate stream, RequestStream request)
    {
        Connection? connection = null;
        var (cause, cut) = (new Error(), false); // the status OK
        try
        {
            connection = await _dialer.ConnectAsync(stream.Turn, request.Dropped.Token).ConfigureAwait(false);
            await ReadAsync(connection, stream, request).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            (cause, cut) = (RpcException.ErrorOf(e), e is not RpcException && connection is { Cut: true });
        }
        lock (_gate)
        {
            if (!request.IsDropped) Session.OnStreamEnd(stream, cause, cut);
            Drop(stream);
        }
        connection?.Dispose();
        lock (_gate) _streams.Remove(stream);
        WakeTimer();
    }

    private async Task ReadAsync(Connection connection, Candidate stream, RequestStream request)
    {
        request.Process = ProcessIdentity.Describe(connection.Address);
        // It runs before the responses that follow the GOAWAY.
        connection.OnGoAway = () =>
        {
            lock (_gate) Session.OnGoAway(stream);
        };
        using var reader = await connection.StartAsync(Connection.LockService + "Session", request, request.Dropped.Token).ConfigureAwait(false);
        while (await reader.ReadAsync<SessionResponse>(request.Dropped.Token).ConfigureAwait(false) is { } response)
        {
            lock (_gate)
            {
                if (request.IsDropped) return;
                _dialer.Reached = true;
                Session.Receive(stream, response);
            }
        }
    }

    /// <summary>The request body of one stream.</summary>
    private sealed class RequestStream(Lock gate, Session session, Candidate candidate) : HttpContent
    {
        public readonly Channel<bool> Ready = Channel.CreateBounded<bool>(1);
        public readonly CancellationTokenSource Dropped = new();
        public ClientProcess? Process;

        public bool IsDropped => Dropped.IsCancellationRequested;

        protected override Task SerializeToStreamAsync(Stream stream, TransportContext? context) =>
            SerializeToStreamAsync(stream, context, CancellationToken.None);

        // Returning is a half-close, which can release locks. So every end but `close` is an exception.
        protected override async Task SerializeToStreamAsync(Stream stream, TransportContext? context, CancellationToken cancellationToken)
        {
            using var stop = cancellationToken.Register(() => Ready.Writer.TryComplete());
            var writer = new WireWriter();
            for (var first = true; ; first = false)
            {
                if (Next(first) is { } message)
                {
                    await stream.WriteAsync(writer.Frame(message), cancellationToken).ConfigureAwait(false);
                    await stream.FlushAsync(cancellationToken).ConfigureAwait(false);
                    if (message.Close) return;
                }
                else if (!await Ready.Reader.WaitToReadAsync(CancellationToken.None).ConfigureAwait(false))
                {
                    throw new OperationCanceledException(cancellationToken);
                }
            }
        }

        protected override bool TryComputeLength(out long length)
        {
            length = 0;
            return false;
        }

        private SessionRequest? Next(bool first)
        {
            lock (gate)
            {
                Ready.Reader.TryRead(out _);
                return IsDropped ? null : session.NextMessage(candidate, first, Process);
            }
        }
    }
}
