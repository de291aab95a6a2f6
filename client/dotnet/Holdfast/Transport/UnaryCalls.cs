// SPDX-License-Identifier: Apache-2.0

using Holdfast.Runtime;
using Holdfast.Wire;

namespace Holdfast.Transport;

/// <summary>The result of one attempt: a response or an error. <c>Sent</c> is null if the request cannot have left.</summary>
internal readonly record struct Attempt<T>(T? Response, Error? Error, TimeSpan? Sent) where T : class;

/// <summary>Makes the calls that need no session, over a shared connection that it replaces if it fails.</summary>
internal sealed class UnaryCalls(Dialer dialer)
{
    // Below the stream limit of common proxies, beyond which a probe would queue behind the waiters.
    private const int MaxCallsPerConnection = 90;

    private readonly Lock _gate = new();
    private Shared? _current;
    private bool _closed;

    /// <summary>Makes a call that does not wait and is safe to repeat.</summary>
    public async Task<T> CallAsync<T>(string method, IMessage request, CancellationToken cancellation) where T : class, IMessage, new()
    {
        for (var retries = new Retries(dialer, TimeSpan.Zero); ;)
        {
            var attempt = await AttemptAsync<T>(method, request, TimeSpan.Zero, Settings.ResponseTimeout, cancellation).ConfigureAwait(false);
            if (attempt.Response is { } response) return response;
            await retries.PauseOrThrowAsync(attempt.Error!, cancellation).ConfigureAwait(false);
        }
    }

    /// <summary>Calls the current daemon, which gets the wait plus the timeout. It does not throw, even if cancelled.</summary>
    public async Task<Attempt<T>> AttemptAsync<T>(string method, IMessage request, TimeSpan wait, TimeSpan timeout, CancellationToken cancellation)
        where T : class, IMessage, new()
    {
        if (cancellation.IsCancellationRequested) return new(null, Error.NoResponse, null);
        var shared = Borrow(waits: wait > TimeSpan.Zero);
        using var limit = new ActiveTimeout(timeout, wait, cancellation, shared.Ended.Token);
        TimeSpan? sent = null;
        Error? error = null;
        try
        {
            var connection = await shared.Connection.Task.WaitAsync(limit.Token).ConfigureAwait(false) ?? throw new RpcException(shared.Error!);
            sent = Clock.Now;
            var response = await connection.CallAsync<T>(method, request, limit.Token).ConfigureAwait(false);
            dialer.Reached = true;
            return new(response, null, sent);
        }
        catch (Exception e)
        {
            error = RpcException.ErrorOf(e);
            if (error.Reason != ErrorReason.Unspecified) dialer.Reached = true;
            return new(null, error, sent);
        }
        finally
        {
            Return(shared, waited: wait > TimeSpan.Zero, failed: error is { IsUnavailable: true } && !cancellation.IsCancellationRequested);
        }
    }

    /// <summary>Throws unless one of the daemons is ready.</summary>
    public async Task CheckHealthAsync(CancellationToken cancellation)
    {
        for (var attempts = 1; ; attempts++)
        {
            var turn = dialer.Turn;
            var (response, error, _) = await AttemptAsync<HealthCheckResponse>(
                Connection.HealthCheck, Connection.HealthRequest, TimeSpan.Zero, dialer.AttemptTimeout, cancellation).ConfigureAwait(false);
            if (response?.Status == ServingStatus.Serving) return;
            cancellation.ThrowIfCancellationRequested();
            dialer.Avoid(turn);
            lock (_gate) Replace(null);
            if (attempts >= dialer.Round) throw dialer.Explain(error ?? Error.Unavailable("the daemon is draining, or its store is not ready"));
        }
    }

    /// <summary>From now on, no idle connection is kept.</summary>
    public void Close()
    {
        lock (_gate)
        {
            _closed = true;
            Replace(null);
        }
    }

    private Shared Borrow(bool waits)
    {
        lock (_gate)
        {
            var shared = _current;
            if (shared is null || !shared.TakesCalls)
            {
                Replace(shared = new Shared(dialer.Turn));
                _ = Background.Run(() => ServeAsync(shared));
            }
            shared.Calls++;
            if (waits) shared.Waiters++;
            return shared;
        }
    }

    private void Return(Shared shared, bool waited, bool failed)
    {
        lock (_gate)
        {
            shared.Calls--;
            if (waited) shared.Waiters--;
            if (failed) dialer.Avoid(shared.Turn);
            // The current connection can be a later one to the same daemon.
            if (_closed || (failed && _current?.Turn == shared.Turn)) Replace(null);
            if (shared != _current && shared.Calls == 0) _ = shared.Ended.CancelAsync();
        }
    }

    private void Replace(Shared? next)
    {
        if (_current is { Calls: 0 }) _ = _current.Ended.CancelAsync();
        _current = next;
    }

    /// <summary>Connects, and ends the connection's calls if its daemon fails.</summary>
    private async Task ServeAsync(Shared shared)
    {
        try
        {
            using var connecting = new ActiveTimeout(dialer.AttemptTimeout);
            using var connection = await dialer.ConnectAsync(shared.Turn, connecting.Token).ConfigureAwait(false);
            shared.Connection.SetResult(connection);
            // With nowhere else to go, a call without a wait gives a stalled daemon its whole timeout.
            var detector = new FailureDetector(dialer, connection, () => (dialer.Round > 1 ? shared.Calls : shared.Waiters) > 0);
            await detector.WaitForFailureAsync(shared.Ended.Token).ConfigureAwait(false);
            await shared.Ended.CancelAsync().ConfigureAwait(false);
        }
        catch (Exception e)
        {
            shared.Error = RpcException.ErrorOf(e);
            shared.Connection.TrySetResult(null);
        }
    }

    private sealed class Shared(int turn)
    {
        public readonly int Turn = turn;
        public readonly TaskCompletionSource<Connection?> Connection = new(TaskCreationOptions.RunContinuationsAsynchronously);
        public readonly CancellationTokenSource Ended = new();
        public Error? Error; // why the connection is null
        public int Calls, Waiters;

        public bool TakesCalls => Calls < MaxCallsPerConnection && !Ended.IsCancellationRequested
            && (!Connection.Task.IsCompleted || Connection.Task.Result is { TakesCalls: true });
    }
}

/// <summary>Paces the attempts of one call until each address has been tried and its retry period has passed.</summary>
internal sealed class Retries(Dialer dialer, TimeSpan wait)
{
    private readonly TimeSpan _start = Clock.Now;
    private int _failures;
    private Error? _outage;

    public TimeSpan LeastPeriod { get; set; }

    public int Rounds => _failures / dialer.Round;

    public Task PauseOrThrowAsync(Error error, CancellationToken cancellation)
    {
        cancellation.ThrowIfCancellationRequested();
        _failures++;
        var left = Clock.Remaining(_start + Clock.Max(dialer.RetryPeriod(wait), LeastPeriod));
        if (!error.IsUnavailable) throw error.ToException();
        _outage = error.Or(_outage);
        if (Rounds > 0 && left == TimeSpan.Zero) throw dialer.Explain(_outage);
        return Rounds == 0 ? Task.CompletedTask : Task.Delay(Clock.Min(Clock.Backoff(Rounds - 1), left), cancellation);
    }
}
