// SPDX-License-Identifier: Apache-2.0

using System.Runtime.CompilerServices;
using Holdfast.Runtime;
using Holdfast.Transport;

namespace Holdfast.Sessions;

/// <summary>A client's releases that their callers did not wait for, until each is answered or given up.</summary>
internal sealed class BackgroundReleases
{
    private const int Limit = 1024;
    private static readonly ConditionalWeakTable<BackgroundReleases, Warnings> Instances = [];

    private readonly Dictionary<string, List<(Session Session, HoldCall Call)>> _byKey = [];
    private readonly Lock _gate;
    private readonly Warnings _log;
    private int _count;

    static BackgroundReleases() => AppDomain.CurrentDomain.ProcessExit += (_, _) =>
    {
        Task.WhenAll(Instances.Select(entry => entry.Key.FlushAsync())).Wait(Settings.ResponseTimeout * 1.5);
        foreach (var (_, log) in Instances) log.Flush();
    };

    public BackgroundReleases(Lock gate, Warnings log)
    {
        (_gate, _log) = (gate, log);
        Instances.Add(this, log);
    }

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
            if (call.Failure is { } failure) _log.Warn($"the background release of \"{key}\" failed: {failure.Message}");
            if (call.Deferred) _log.Warn($"the background release of \"{key}\" is still waiting for a daemon");
            _count--;
            pending.Remove((session, call));
            if (pending.Count == 0) _byKey.Remove(key);
        };
    }

    /// <summary>Completes after the releases of these keys so far, except those of one session.</summary>
    public Task SettleAsync(string[] keys, Session? except = null)
    {
        List<Task>? tasks = null;
        lock (_gate)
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
        lock (_gate) return SettleAsync([.. _byKey.Keys]);
    }
}
