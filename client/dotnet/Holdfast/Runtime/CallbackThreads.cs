// SPDX-License-Identifier: Apache-2.0

namespace Holdfast.Runtime;

/// <summary>
/// Runs the application's callbacks outside the thread pool, which may be starved. A callback that blocks delays the
/// others only once all threads are taken. Idle threads end.
/// </summary>
internal sealed class CallbackThreads(string name, int maxThreads, int maxQueued)
{
    private static readonly TimeSpan IdleTime = TimeSpan.FromSeconds(1);
    private readonly Queue<Action> _queue = new();
    private int _threads, _busy;

    /// <summary>Never blocks, and drops the callback if the queue is full. The callback must not throw.</summary>
    public void Post(Action callback)
    {
        lock (_queue)
        {
            if (_queue.Count < maxQueued) _queue.Enqueue(callback);
            Grow();
            Monitor.PulseAll(_queue);
        }
    }

    /// <summary>Waits up to a second for the posted callbacks.</summary>
    public void Flush() => SpinWait.SpinUntil(() => { lock (_queue) return _queue.Count + _busy == 0; }, IdleTime);

    private void Grow()
    {
        if (_queue.Count == 0 || _busy < _threads || _threads == maxThreads) return;
        _threads++;
        new Thread(Run) { Name = name, IsBackground = true }.UnsafeStart();
    }

    private void Run()
    {
        while (Take() is { } callback)
        {
            callback();
            lock (_queue) _busy--;
        }
    }

    private Action? Take()
    {
        lock (_queue)
        {
            if (_queue.Count == 0) Monitor.Wait(_queue, IdleTime);
            if (_queue.TryDequeue(out var callback)) _busy++;
            else _threads--;
            Grow();
            return callback;
        }
    }
}
