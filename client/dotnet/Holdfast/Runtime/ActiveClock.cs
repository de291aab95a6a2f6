// SPDX-License-Identifier: Apache-2.0

namespace Holdfast.Runtime;

/// <summary>A session's two clocks.</summary>
internal interface ISessionClock
{
    /// <summary>For validity; see <see cref="Clock"/>.</summary>
    TimeSpan Now { get; }

    /// <summary>For timeouts. It counts only the time in which this process could have done I/O.</summary>
    TimeSpan Active { get; }

    /// <summary>Must be called every <see cref="ActiveClock.MaxTick"/>. Returns false while the active time stands still.</summary>
    bool Tick();
}

/// <summary>
/// Keeps a pause, a starved thread pool and the library's start-up from looking like a silent daemon. The caller
/// serializes its use.
/// </summary>
internal sealed class ActiveClock : ISessionClock, IThreadPoolWorkItem
{
    /// <summary>The longest time between two calls of <see cref="Tick"/> that is no pause.</summary>
    public static readonly TimeSpan MaxTick = TimeSpan.FromMilliseconds(250);

    private TimeSpan _lastTick = Clock.Now, _elapsed;
    private bool _loading = true;
    private volatile bool _probeQueued;

    public TimeSpan Now => Clock.Now;

    public TimeSpan Active => _elapsed + (_probeQueued || _loading ? TimeSpan.Zero : Clock.Min(Clock.Now - _lastTick, MaxTick));

    public bool Tick()
    {
        (_elapsed, _lastTick, _loading) = (Active, Clock.Now, Startup.IsLoading);
        if (_probeQueued) return false;
        _probeQueued = true;
        ThreadPool.UnsafeQueueUserWorkItem(this, preferLocal: false);
        return !_loading;
    }

    void IThreadPoolWorkItem.Execute() => _probeQueued = false;
}

/// <summary>A timeout that leaves out the same time as <see cref="ActiveClock"/>: it counts the steps of a timer, which a stall delays.</summary>
internal sealed class ActiveTimeout : IDisposable
{
    private readonly CancellationTokenSource _source;
    private readonly Timer _timer;
    private TimeSpan _left;

    /// <summary>The timeout begins after the <paramref name="wait"/>, in which a stall does count.</summary>
    public ActiveTimeout(TimeSpan timeout, TimeSpan wait = default, params ReadOnlySpan<CancellationToken> cancellation)
    {
        (_source, _left) = (CancellationTokenSource.CreateLinkedTokenSource([CancellationToken.None, .. cancellation]), timeout);
        Token = _source.Token;
        _timer = new Timer(_ => OnStep());
        _timer.Change(wait + Step, Timeout.InfiniteTimeSpan);
    }

    public CancellationToken Token { get; }

    private TimeSpan Step => Clock.Min(_left, ActiveClock.MaxTick);

    public void Dispose()
    {
        _timer.Dispose();
        _source.Dispose();
    }

    private void OnStep()
    {
        if (!Startup.IsLoading) _left -= Step;
        try
        {
            if (_left > TimeSpan.Zero) _timer.Change(Step, Timeout.InfiniteTimeSpan);
            else _source.Cancel();
        }
        catch (ObjectDisposedException)
        {
            // The call has just ended.
        }
    }
}

/// <summary>Until the process first writes to a daemon, it is loading and compiling code whenever it does not wait for the network.</summary>
internal static class Startup
{
    private static volatile bool _over;
    private static int _waiting;

    public static bool IsLoading => !_over && Volatile.Read(ref _waiting) == 0;

    public static void End() => _over = true;

    public static async Task WaitForNetworkAsync(Task task)
    {
        Interlocked.Increment(ref _waiting);
        try
        {
            await task.ConfigureAwait(false);
        }
        finally
        {
            Interlocked.Decrement(ref _waiting);
        }
    }
}
