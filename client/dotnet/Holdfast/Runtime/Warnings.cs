// SPDX-License-Identifier: Apache-2.0

using System.Collections.Concurrent;

namespace Holdfast.Runtime;

/// <summary>A client's log. The application's handler runs on a thread of its own, because it may block.</summary>
internal sealed class Warnings(Action<string, Exception?>? handler)
{
    private const string MaxHoldAdvice = "set LockOptions.MaxHold for longer work, or to Timeout.InfiniteTimeSpan for no limit";
    private readonly CallbackThreads _thread = new("Holdfast log", maxThreads: 1, maxQueued: 1024);
    private readonly ConcurrentDictionary<string, bool> _given = new();

    public void Warn(string message, Exception? cause = null) => _thread.Post(() =>
    {
        try
        {
            if (handler is null) Console.Error.WriteLine($"holdfast: {message} {cause}".TrimEnd());
            else handler(message, cause);
        }
        catch (Exception)
        {
            // A host disposes its loggers while work still runs, and there is nowhere else to report that.
        }
    });

    public void Flush() => _thread.Flush();

    public void LeaseAboveMaxHold(string key) =>
        Once(nameof(LeaseAboveMaxHold), $"the lease of \"{key}\" exceeds the default max hold, which ends the lock; {MaxHoldAdvice}");

    public void NearMaxHold(string key) =>
        Once(nameof(NearMaxHold), $"the lock \"{key}\" has used four fifths of the default max hold, which ends it; {MaxHoldAdvice}");

    public void PossibleSelfWait(string key, string advice) =>
        Once(nameof(PossibleSelfWait), $"a call inside LendAsync may be waiting for itself: its call chain has borrowed \"{key}\". {advice}");

    public void NotDirect() =>
        Once(nameof(NotDirect), "a session without a TTL outlasts a long stall only on a direct connection, and this one is not direct");

    public void TooManyHolds() =>
        Once(nameof(TooManyHolds), "a session holds over 4,096 keys, so a broken connection or a daemon restart now loses all its locks; spread them over several clients");

    private void Once(string kind, string message)
    {
        if (_given.TryAdd(kind, true)) Warn(message);
    }
}
