// SPDX-License-Identifier: Apache-2.0

using Holdfast.Runtime;
using Holdfast.Transport;
using Holdfast.Wire;

namespace Holdfast.Locking;

/// <summary>Turns a key's state and watch events into changes of leader, for one reader.</summary>
internal sealed class LeaderObserver(Dialer dialer, string key, CancellationToken closing) : IDisposable
{
    private readonly Queue<Leader?> _changes = new(); // from one response
    private Connection? _connection;
    private CancellationTokenSource? _detecting;
    private ResponseReader? _watch;
    private Task<WatchResponse?>? _next;
    private long? _current; // the last token reported; 0 is a vacancy
    private long _lastTerm;
    private long _endedTerm; // Inspect lists a deposed leader until it acknowledges

    public async Task<Leader?> NextAsync(CancellationToken cancellation)
    {
        for (var retries = new Retries(dialer, Clock.Never); _changes.Count == 0;)
        {
            var turn = _connection?.Turn ?? dialer.Turn;
            try
            {
                await (_watch is null ? StartAsync(turn, cancellation) : ReadAsync(_watch, cancellation)).ConfigureAwait(false);
            }
            catch (Exception e)
            {
                cancellation.ThrowIfCancellationRequested();
                Dispose();
                dialer.Avoid(turn);
                await retries.PauseOrThrowAsync(RpcException.ErrorOf(e), cancellation).ConfigureAwait(false);
            }
        }
        return _changes.Dequeue();
    }

    public void Dispose()
    {
        // The pending read is about to fail, which must not count as an unobserved exception.
        _next?.ContinueWith(read => read.Exception, TaskScheduler.Default);
        _detecting?.Cancel();
        _detecting?.Dispose();
        _connection?.Dispose();
        _watch?.Dispose();
        (_connection, _detecting, _watch, _next) = (null, null, null, null);
    }

    private async Task StartAsync(int turn, CancellationToken cancellation)
    {
        using var limit = new ActiveTimeout(dialer.AttemptTimeout, default, cancellation);
        _connection = await dialer.ConnectAsync(turn, limit.Token).ConfigureAwait(false);
        var request = new WatchRequest { Namespace = dialer.Settings.Namespace, Prefix = key, Exact = true };
        _watch = await _connection.StartAsync(Connection.LockService + "Watch", request, limit.Token).ConfigureAwait(false);
        await _watch.ReadAsync<WatchResponse>(limit.Token).ConfigureAwait(false); // confirms that the watch has begun
        dialer.Reached = true;
        _ = DisconnectOnFailureAsync(_connection, (_detecting = CancellationTokenSource.CreateLinkedTokenSource(closing)).Token);
        await InspectAsync(cancellation).ConfigureAwait(false);
    }

    private async Task DisconnectOnFailureAsync(Connection connection, CancellationToken cancellation)
    {
        var failure = new FailureDetector(dialer, connection, () => true).WaitForFailureAsync(cancellation);
        await failure.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        connection.Dispose();
    }

    private async Task ReadAsync(ResponseReader watch, CancellationToken cancellation)
    {
        _next ??= watch.ReadAsync<WatchResponse>(CancellationToken.None).AsTask();
        await ((Task)_next.WaitAsync(dialer.Settings.FiniteTtl, cancellation)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (_next.IsCompleted)
        {
            var response = await _next.ConfigureAwait(false) ?? throw new IOException("the daemon ended the watch");
            _next = null;
            foreach (var change in response.Events.Where(change => change.Key == key)) Apply(change);
            if (!response.Events.Exists(change => change.Kind == WatchEventKind.Gap)) return;
        }
        await InspectAsync(cancellation).ConfigureAwait(false); // after a gap, or to confirm a quiet election
    }

    private async Task InspectAsync(CancellationToken cancellation)
    {
        using var limit = new ActiveTimeout(Settings.ResponseTimeout, default, cancellation);
        var request = new InspectRequest { Namespace = dialer.Settings.Namespace, Key = key };
        var response = await _connection!.CallAsync<InspectResponse>(Connection.LockService + "Inspect", request, limit.Token).ConfigureAwait(false);
        Report(response.State is { Holders: [var holder, ..], FencingToken: var token } && token != _endedTerm ? new(holder.Note, token) : null);
    }

    private void Apply(WatchEvent change)
    {
        // An event can be older than the last inspection.
        if (change.Kind == WatchEventKind.Granted && change.FencingToken > _lastTerm) Report(new(change.Note, change.FencingToken));
        if (change.Kind is not (WatchEventKind.Released or WatchEventKind.Lost)) return;
        _endedTerm = Math.Max(_endedTerm, change.FencingToken);
        if (change.FencingToken == _current) Report(null);
    }

    private void Report(Leader? leader)
    {
        var token = leader?.FencingToken ?? 0;
        if (token != _current) _changes.Enqueue(leader);
        (_current, _lastTerm) = (token, Math.Max(_lastTerm, token));
    }
}
