// SPDX-License-Identifier: Apache-2.0

namespace Holdfast.Runtime;

/// <summary>Blocks on the library's tasks. Their own timeouts need the thread pool, which the blocked callers may have taken.</summary>
internal static class Blocking
{
    private const int MaxBurst = 1000; // queued work items, of which a request can have several

    private static readonly TimeSpan Starved = TimeSpan.FromSeconds(1); // how long the pool may take to run a work item
    private static readonly TimeSpan BurstAllowance = TimeSpan.FromMinutes(1); // beyond an acquire's deadline

    /// <summary>Returns false if it is cancelled, or finds the pool starved at or after the deadline, which a small burst extends.</summary>
    public static bool Wait(Task task, TimeSpan deadline, TimeSpan burstAllowance, CancellationToken cancellation)
    {
        for (Task? probe = null; !task.IsCompleted;)
        {
            var starved = probe is { IsCompleted: false };
            if (cancellation.IsCancellationRequested || (starved && !(Clock.Now < deadline + burstAllowance && IsInSmallBurst()))) return false;
            var early = Clock.Remaining(deadline - Starved);
            if (early == TimeSpan.Zero && !starved) probe = Task.Factory.StartNew(() => { }, default, TaskCreationOptions.PreferFairness, TaskScheduler.Default);
            try
            {
                // Unlike a wait handle, this makes the pool add a thread in place of this one.
                task.Wait(probe is null ? Clock.Min(early, TimeSpan.FromDays(1)) : Starved, cancellation);
            }
            catch (Exception e) when (e is AggregateException or OperationCanceledException)
            {
                // The caller reads both from the task and the token.
            }
        }
        return true;
    }

    /// <summary>Runs an acquire. If it gives up, the acquire is withdrawn or released when the pool recovers.</summary>
    public static T Acquire<T>(Func<CancellationToken, Task<T>> start, TimeSpan? timeout, TimeSpan connectTimeout, CancellationToken cancellation)
        where T : ILockHandle?
    {
        var deadline = Clock.Now + Clock.Max(Arguments.Wait(timeout), connectTimeout);
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        var acquire = WithoutContext(() => start(stop.Token));
        var completed = Wait(acquire, deadline, BurstAllowance, cancellation);
        // A cancelled task would throw with the linked token.
        if (completed && !(acquire.IsCanceled && cancellation.IsCancellationRequested)) return acquire.GetAwaiter().GetResult();
        stop.Cancel();
        acquire.ContinueWith(Discard, default, TaskContinuationOptions.ExecuteSynchronously, TaskScheduler.Default);
        cancellation.ThrowIfCancellationRequested();
        throw new HoldfastUnavailableException(
            "the timeout passed while this process's thread pool was starved, so no response of the daemon could be read: "
            + "use the asynchronous calls, or block fewer pool threads");

        static void Discard(Task<T> late)
        {
            if (late.Exception is null && !late.IsCanceled) late.Result?.Dispose();
        }
    }

    // The I/O is queued behind the rest of the caller's burst, so it runs once the pool has added a thread for each item.
    // With a longer queue, failing frees this thread for it.
    private static bool IsInSmallBurst()
    {
        ThreadPool.GetAvailableThreads(out var available, out _);
        return Thread.CurrentThread.IsThreadPoolThread && ThreadPool.PendingWorkItemCount < Math.Min(available, MaxBurst);
    }

    // An application's own IHoldfastClient may resume on the context or the scheduler that is about to block.
    private static T WithoutContext<T>(Func<T> start)
    {
        var context = SynchronizationContext.Current;
        SynchronizationContext.SetSynchronizationContext(null);
        try
        {
            if (TaskScheduler.Current == TaskScheduler.Default) return start();
            var inline = new Task<T>(start);
            inline.RunSynchronously(TaskScheduler.Default);
            return inline.GetAwaiter().GetResult();
        }
        finally
        {
            SynchronizationContext.SetSynchronizationContext(context);
        }
    }
}
