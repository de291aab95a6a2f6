// SPDX-License-Identifier: Apache-2.0

using System.Net;
using System.Threading.Channels;
using Holdfast.Runtime;
using Holdfast.Transport;
using Holdfast.Wire;

namespace Holdfast.Sessions;

/// <summary>
/// Carries one session over successive streams. The I/O needs the thread pool, so the timers, which report losses, run
/// on a thread of their own.
/// </summary>
internal sealed class SessionTransport : ISessionTransport
{
    private static readonly TimeSpan StableStream = TimeSpan.FromSeconds(1); // one that ends sooner is a failed attempt

    private readonly Lock _gate;
    private readonly Dialer _dialer;
    private readonly Warnings _log;
    private readonly ManualResetEventSlim _timer = new(false, spinCount: 0);
    private RequestStream? _stream;

    // What a stream leaves to the next one.
    private Connection? _successor;
    private int? _sameTurn;

    public SessionTransport(Lock gate, Dialer dialer, Warnings log, TimeSpan ttl)
    {
        (_gate, _dialer, _log) = (gate, dialer, log);
        Session = new Session(dialer.Settings, ttl, log, this);
    }

    public Session Session { get; }

    public void WakeWriter() => _stream?.Ready.Writer.TryWrite(true);

    public void WakeTimer() => _timer.Set();

    public void DropStream(Error cause)
    {
        if (_stream is not { Cause: null }) return;
        _stream.Cause = cause;
        _stream.Ready.Writer.TryComplete();
        _ = _stream.Dropped.CancelAsync();
    }

    /// <summary>Returns when the session has ended and its connection is closed.</summary>
    public async Task RunAsync()
    {
        new Thread(KeepTime) { Name = "Holdfast timer", IsBackground = true }.UnsafeStart();
        for (var failures = 1; !Session.Ended; failures++)
        {
            var start = Clock.Now;
            var (cause, opened) = await AttemptAsync().ConfigureAwait(false);
            if (Session.Ended) break;
            if (opened && cause != Session.Draining) _log.Warn($"the connection ended, resuming the session: {cause.Message}");
            if (opened && Clock.Now - start > StableStream) failures = 0;
            if (failures < _dialer.Round) continue;
            // Also before giving up, which limits the rate of attempts however many callers retry.
            await Task.Delay(Clock.Backoff(failures - _dialer.Round)).ConfigureAwait(false);
            lock (_gate)
            {
                if (!Session.Established) Session.End(cause);
            }
        }
        _successor?.Dispose();
    }

    private void KeepTime()
    {
        while (!Session.Ended)
        {
            TimeSpan pause;
            lock (_gate)
            {
                _timer.Reset();
                pause = Session.Tick();
            }
            _timer.Wait(pause);
        }
    }

    /// <summary>Runs a stream on a new connection. Returns why it ended, and whether it had been opened.</summary>
    private async Task<(Error Cause, bool Opened)> AttemptAsync()
    {
        var (stream, connection, turn) = (new RequestStream(_gate, Session), _successor, _successor?.Turn ?? _sameTurn ?? _dialer.Turn);
        lock (_gate)
        {
            (_stream, _successor, _sameTurn) = (stream, null, null);
            Session.Connecting(_dialer.AttemptTimeout);
            if (Session.Ended) DropStream(Error.Closed);
        }
        Exception? failure = null;
        try
        {
            connection ??= await _dialer.ConnectAsync(turn, stream.Dropped.Token).ConfigureAwait(false);
            await ReadAsync(connection, stream).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            failure = e;
        }
        using (connection)
        {
            lock (_gate)
            {
                var (byPeer, opened) = (stream.Cause is null, Session.Online);
                // Only that daemon watches this process, and has kept its holds through a stall.
                if (byPeer && Session.Direct) _sameTurn = turn;
                else if (_successor is null && !(byPeer && failure is null && stream.SentClose)) _dialer.Avoid(turn);
                DropStream(failure is null ? Error.Unavailable("the daemon ended the stream") : RpcException.ErrorOf(failure));
                var cut = byPeer && failure is not (null or RpcException) && connection is { Cut: true };
                Session.Disconnected(stream.Cause!, cut, statusOk: byPeer && failure is null);
                return (stream.Cause!, opened);
            }
        }
    }

    private async Task ReadAsync(Connection connection, RequestStream stream)
    {
        stream.Process = ProcessIdentity.Describe(connection.Address);
        using var reader = await connection.StartAsync(Connection.LockService + "Session", stream, stream.Dropped.Token).ConfigureAwait(false);
        Task? moving = null;
        while (await reader.ReadAsync<SessionResponse>(stream.Dropped.Token).ConfigureAwait(false) is { } response)
        {
            lock (_gate)
            {
                if (stream.Cause is not null) return;
                _dialer.Reached = true;
                Session.Receive(response);
            }
            moving ??= MoveAfterGoAwayAsync(connection, stream);
        }
    }

    /// <summary>The old stream serves until a new connection is ready, because a proxy may have no replacement yet.</summary>
    private async Task MoveAfterGoAwayAsync(Connection connection, RequestStream stream)
    {
        await connection.GoAway.WaitAsync(stream.Dropped.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Connection? next = null;
        for (var (turn, failures) = (connection.Turn, 0); ; turn = _dialer.Turn)
        {
            lock (_gate)
            {
                if (stream.Cause is not null || connection.Cut || !Session.GoingAway()) break;
                if ((_successor = next) is not null)
                {
                    DropStream(Session.Draining);
                    return;
                }
            }
            try
            {
                using var limit = new CancellationTokenSource(_dialer.AttemptTimeout);
                next = await _dialer.ConnectAsync(turn, limit.Token).ConfigureAwait(false);
            }
            catch (Exception)
            {
                _dialer.Avoid(turn);
                await Task.Delay(Clock.Backoff(failures++)).ConfigureAwait(false);
            }
        }
        next?.Dispose();
    }

    /// <summary>The request body of one stream.</summary>
    private sealed class RequestStream(Lock gate, Session session) : HttpContent
    {
        public readonly Channel<bool> Ready = Channel.CreateBounded<bool>(1);
        public readonly CancellationTokenSource Dropped = new();
        public ClientProcess? Process;
        public Error? Cause; // set once it no longer speaks for the session
        public bool SentClose;

        protected override Task SerializeToStreamAsync(Stream stream, TransportContext? context) =>
            SerializeToStreamAsync(stream, context, CancellationToken.None);

        // Returning is a half-close, which can release locks. So every end but `close` is an exception.
        protected override async Task SerializeToStreamAsync(Stream stream, TransportContext? context, CancellationToken cancellationToken)
        {
            using var stop = cancellationToken.Register(() => Ready.Writer.TryComplete());
            var writer = new WireWriter();
            for (var first = true; !SentClose; first = false)
            {
                if (Next(first) is { } message)
                {
                    await stream.WriteAsync(writer.Frame(message), cancellationToken).ConfigureAwait(false);
                    await stream.FlushAsync(cancellationToken).ConfigureAwait(false);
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
                var message = Cause is not null ? null : first ? session.FirstMessage(Process) : session.NextMessage();
                SentClose = message is { Close: true };
                return message;
            }
        }
    }
}
