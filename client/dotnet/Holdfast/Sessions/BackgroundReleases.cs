// SPDX-License-Identifier: Apache-2.0

using Holdfast.Runtime;

namespace Holdfast.Sessions;

/// <summary>A client's releases that their callers did not wait for, until each is answered or given up.</summary>
internal sealed class BackgroundReleases(Lock gate, Warnings log)
{
    private const int Limit = 1024;

    private readonly Dictionary<string, List<(Session Session, HoldCall Call)>> _byKey = [];
    private int _count;

    public bool HasRoom => _count < Limit;

    /// <summary>Requires the client's mutex.</summary>
    public void Add(Session session, HoldCall call)
    {
        var key = call.Hold.Grant.Key;
        if (!_byKey.TryGetValue(key, out var pending)) _byKey[key] = pending = new(1);
        pending.Add((session, call));
        _count++;
        call.OnFinish = () =>
        {
            if (call.Failure is { } failure) log.Warn($"the background release of \"{key}\" failed: {failure.Message}");
            if (call.Deferred) log.Warn($"the background release of \"{key}\" is still waiting for a daemon");
            _count--;
            pending.Remove((session, call));
            if (pending.Count == 0) _byKey.Remove(key);
        };
    }

    /// <summary>Completes after the releases of these keys so far, except those of one session.</summary>
    public Task SettleAsync(string[] keys, Session? except = null)
    {
        List<Task>? tasks = null;
        lock (gate)
        {
            foreach (var key in keys)
            {
                if (!_byKey.TryGetValue(key, out var pending)) continue;
                (tasks ??= []).AddRange(pending.Where(entry => entry.Session != except).Select(entry => entry.Call.Done));
            }
        }
        return tasks is null ? Task.CompletedTask : Task.WhenAll(tasks);
    }

    public Task FlushAsync()
    {
        lock (gate) return SettleAsync([.. _byKey.Keys]);
    }
}
