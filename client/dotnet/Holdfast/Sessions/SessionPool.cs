// SPDX-License-Identifier: Apache-2.0

using System.Runtime.CompilerServices;
using Holdfast.Runtime;
using Holdfast.Transport;
using Holdfast.Wire;

namespace Holdfast.Sessions;

/// <summary>A client's sessions: one that takes new acquires for each TTL in use, and retired ones that still have locks.</summary>
internal sealed class SessionPool
{
    private static readonly ConditionalWeakTable<SessionPool, object?> Instances = [];

    private readonly CancellationTokenSource _closing = new();
    private readonly Dictionary<Session, Task> _running = [];
    private Session? _automatic, _fixed;

    // Only `opened` tells whether a connection is direct. The first guess is no, so the second handshake is a local one.
    private bool _direct;

    static SessionPool() => AppDomain.CurrentDomain.ProcessExit += (_, _) => FlushAtExit([.. Instances.Select(entry => entry.Key)]);

    public SessionPool(Dialer dialer, Warnings log)
    {
        (Dialer, Log) = (dialer, log);
        Releases = new BackgroundReleases(Gate, log);
        Instances.Add(this, null);
    }

    /// <summary>The client's mutex, which guards all sessions, holds and claims. No application code runs under it.</summary>
    public Lock Gate { get; } = new();

    public Dialer Dialer { get; }
    public Warnings Log { get; }
    public BackgroundReleases Releases { get; }
    public CancellationToken Closing => _closing.Token;

    /// <summary>Requires the mutex.</summary>
    public IEnumerable<Session> Sessions => _running.Keys;

    public void ThrowIfClosed()
    {
        if (Closing.IsCancellationRequested) throw Error.Closed.ToException();
    }

    /// <summary>Runs work with a token that also ends with the client, and throws what ended it.</summary>
    public async Task<T> UntilClosedAsync<T>(Func<CancellationToken, Task<T>> work, CancellationToken cancellation)
    {
        using var either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, Closing);
        try
        {
            either.Token.ThrowIfCancellationRequested();
            return await work(either.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            cancellation.ThrowIfCancellationRequested();
            ThrowIfClosed();
            throw;
        }
    }

    public Task WaitAsync(Task task, CancellationToken cancellation) => UntilClosedAsync(Task.WhenAny(task).WaitAsync, cancellation);

    /// <summary>Gives the call to a session. Returns null if it must first wait for releases that no stream orders it after.</summary>
    public Session? Start(AcquireCall call, Claim? parent)
    {
        lock (Gate)
        {
            ThrowIfClosed();
            if (call.Owner.Length > 0 && Reenter(call) is { } holder) return holder;
            var automatic = Dialer.Settings.AutomaticTtl && !call.Request.IsElection;
            ref var current = ref automatic ? ref _automatic : ref _fixed;
            for (; ; current = Open(automatic))
            {
                // A given owner may be that of a hold which is being released.
                var ordered = call.Owner.Length == 0 && parent is null ? current : null;
                if (!Releases.SettleAsync(call.Request.Keys, ordered).IsCompleted) return null;
                if (current is not null && current.TryStart(call, parent)) return current;
            }
        }
    }

    /// <summary>Completes when the background releases are done and the sessions without handles have ended.</summary>
    public Task CloseAsync()
    {
        lock (Gate)
        {
            _ = _closing.CancelAsync();
            foreach (var session in Sessions) session.Close();
            return Task.WhenAll(_running.Where(entry => !entry.Key.HasHandles).Select(entry => entry.Value).Append(Releases.FlushAsync()));
        }
    }

    private static void FlushAtExit(List<SessionPool> pools)
    {
        // It counts, so that every session begins at once.
        SpinWait.SpinUntil(() => pools.Sum(pool => pool.SessionsDelayingExit()) == 0, Settings.ResponseTimeout * 1.5);
        foreach (var pool in pools)
        {
            lock (pool.Gate)
            {
                foreach (var session in pool.Sessions) session.WarnOfUndeliveredReleases();
            }
            pool.Log.Flush();
        }
    }

    private int SessionsDelayingExit()
    {
        lock (Gate) return Sessions.Count(session => session.DelaysExit());
    }

    private Session? Reenter(AcquireCall call) => Sessions.FirstOrDefault(session => session.TryReenter(call));

    private Session Open(bool automatic)
    {
        var ttl = !automatic ? Dialer.Settings.Ttl ?? Settings.DefaultTtl : _direct ? TimeSpan.Zero : Settings.IndirectLockTtl;
        var transport = new SessionTransport(Gate, Dialer, Log, ttl, terms =>
        {
            _direct = terms.Direct;
            return !automatic || _direct == (terms.Ttl == TimeSpan.Zero);
        });
        _running[transport.Session] = Background.Run(async () =>
        {
            await transport.RunAsync().ConfigureAwait(false);
            lock (Gate) _running.Remove(transport.Session);
        });
        return transport.Session;
    }
}
