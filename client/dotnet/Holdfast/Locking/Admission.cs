// SPDX-License-Identifier: Apache-2.0

using Holdfast.Runtime;

namespace Holdfast.Locking;

/// <summary>Bounds the waiters of each key at the daemon, so that a hot key leaves room for the others.</summary>
internal sealed class Admission
{
    private const int MaxWaitersPerKey = 128;
    private readonly Dictionary<string, KeyQueue> _queues = [];

    /// <summary>One acquire's place in the queues of its keys.</summary>
    public sealed class Ticket : IDisposable
    {
        private readonly Dictionary<string, KeyQueue> _all;
        private readonly KeyQueue[] _queues;
        private int _taken;

        public Ticket(Admission admission, string[] keys)
        {
            _all = admission._queues;
            // Sorted, so that two multi-key acquires cannot block each other.
            lock (_all) _queues = Array.ConvertAll(keys.Length == 1 ? keys : [.. keys.Order(StringComparer.Ordinal)], Join);
            while (!Admitted && _queues[_taken].Places.Wait(0)) _taken++;
        }

        public bool Admitted => _taken == _queues.Length;

        public async Task<bool> WaitAsync(TimeSpan deadline, CancellationToken cancellation)
        {
            while (!Admitted && await _queues[_taken].Places.WaitAsync(Clock.TimeoutUntil(deadline), cancellation).ConfigureAwait(false)) _taken++;
            return Admitted;
        }

        public void Dispose()
        {
            while (_taken > 0) _queues[--_taken].Places.Release();
            lock (_all)
            {
                foreach (var queue in _queues)
                {
                    if (--queue.Tickets == 0) _all.Remove(queue.Key);
                }
            }
        }

        private KeyQueue Join(string key)
        {
            if (!_all.TryGetValue(key, out var queue)) _all[key] = queue = new KeyQueue(key);
            queue.Tickets++;
            return queue;
        }
    }

    private sealed class KeyQueue(string key)
    {
        public readonly string Key = key;
        public readonly SemaphoreSlim Places = new(MaxWaitersPerKey); // serves asynchronous waiters in order of arrival
        public int Tickets;
    }
}
