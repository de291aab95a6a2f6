// SPDX-License-Identifier: Apache-2.0

namespace Holdfast.Runtime;

/// <summary>
/// Counts only the time in which this process could have done I/O, so that neither a pause nor a starved thread pool
/// looks like a silent daemon. It is for timeouts, never for validity. The caller serializes its use.
/// </summary>
internal sealed class ActiveClock : IThreadPoolWorkItem
{
    /// <summary>The longest time between two calls of <see cref="Tick"/> that is no pause.</summary>
    public static readonly TimeSpan MaxTick = TimeSpan.FromMilliseconds(250);

    private TimeSpan _lastTick = Clock.Now, _elapsed;
    private volatile bool _probeQueued;

    public TimeSpan Now => _elapsed + (_probeQueued ? TimeSpan.Zero : Clock.Min(Clock.Now - _lastTick, MaxTick));

    public void Tick()
    {
        (_elapsed, _lastTick) = (Now, Clock.Now);
        if (_probeQueued) return;
        _probeQueued = true;
        ThreadPool.UnsafeQueueUserWorkItem(this, preferLocal: false);
    }

    void IThreadPoolWorkItem.Execute() => _probeQueued = false;
}
