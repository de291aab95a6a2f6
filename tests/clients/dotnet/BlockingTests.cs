// SPDX-License-Identifier: Apache-2.0

using System.Reflection;

namespace Holdfast.Tests;

internal sealed class BlockingTests : TestBase
{
    public async Task TimeoutsAndTokensFireWithoutThePoolAndLeaveNothingHeld()
    {
        var client = Server.CreateClient(options => options.ConnectTimeout = TimeSpan.FromSeconds(1));
        await client.LeadAsync("connects", "v", (_, _) => Task.CompletedTask);
        await OnOwnThread(() =>
        {
            using var starved = new StarvedPool();
            using var cancel = new CancellationTokenSource();
            var timedOut = Throws<HoldfastUnavailableException>(() => Task.FromResult(client.TryAcquire("a", TimeSpan.FromSeconds(1)))).Result;
            Check(timedOut.Message.Contains("thread pool"));
            var waiting = OnOwnThread(() => client.Acquire("b", cancel.Token));
            Check(!waiting.Wait(100));
            cancel.Cancel();
            Check(SpinWait.SpinUntil(() => waiting.IsCompleted, Long) && waiting.Exception?.InnerException is OperationCanceledException);
        });
        await (await Client.AcquireAllAsync(["a", "b"], Long / 2)).ReleaseAsync();
    }

    public async Task CallersThatFillThePoolAllEnterOrTimeOut()
    {
        var client = Server.CreateClient(options => options.ConnectTimeout = TimeSpan.FromSeconds(1));
        ThreadPool.GetMaxThreads(out var workers, out var ports);
        await OnOwnThread(() =>
        {
            Check(ThreadPool.SetMaxThreads(Environment.ProcessorCount, ports));
            try
            {
                var callers = Enumerable.Range(0, 5 * Environment.ProcessorCount)
                    .Select(_ => Task.Run(() => client.Acquire("k", TimeSpan.FromSeconds(1)).Dispose())).ToList();
                Check(SpinWait.SpinUntil(() => callers.TrueForAll(caller => caller.IsCompleted), Long));
                Check(callers.TrueForAll(caller => caller.Exception?.InnerException is null or HoldfastUnavailableException or LockBusyException));
            }
            finally
            {
                ThreadPool.SetMaxThreads(workers, ports);
            }
        });
        await (await Client.AcquireAsync("k", Long / 2)).ReleaseAsync();
    }

    public async Task ASmallBurstIsServedOnceThePoolHasGrown() => Check(await AcquireBehindBlockedWork(ThreadPool.ThreadCount + 24) is null);

    public async Task ALargeBurstFailsAndNamesThePool() =>
        Check(await AcquireBehindBlockedWork(2000) is HoldfastUnavailableException error && error.Message.Contains("thread pool was starved"));

    public async Task WithLockRunsOnAThreadWhoseContextIsBlocked()
    {
        await OnOwnThread(() =>
        {
            var (thread, context) = (Environment.CurrentManagedThreadId, new BlockedContext());
            SynchronizationContext.SetSynchronizationContext(context);
            foreach (var client in new[] { Client, Decorator.Around(Client) })
            {
                Check(client.WithLock("k", (handle, _) => handle.IsHeld && Environment.CurrentManagedThreadId == thread && SynchronizationContext.Current == context));
            }
        });
        Check(!await IsLocked("k"));
    }

    public Task ADecoratorDoesNotResumeOnTheBlockedScheduler() => Task.Factory.StartNew(
        () =>
        {
            using var limit = new CancellationTokenSource(Long / 4);
            using var handle = Decorator.Around(Client).Acquire("k", limit.Token);
            Check(handle.IsHeld);
        },
        default, TaskCreationOptions.None, new ConcurrentExclusiveSchedulerPair().ExclusiveScheduler);

    public async Task ACancelledAcquireThrowsWithItsCallersToken()
    {
        var mine = new CancellationToken(canceled: true);
        Check((await Throws<OperationCanceledException>(() => Task.FromResult(Client.Acquire("k", mine)))).CancellationToken == mine);
    }

    public Task WithLockRefusesAnAsyncAction()
    {
        Action<ILockHandle, CancellationToken> work = async (_, _) => await Task.Yield();
        return Throws<ArgumentException>(() => OnOwnThread(() => Client.WithLock("k", work)));
    }

    public Task WithLockRefusesAnyAwaitable() =>
        Throws<ArgumentException>(() => OnOwnThread(() => Client.WithLock("k", (_, _) => Task.CompletedTask.ConfigureAwait(false))));

    public async Task WithLockIsAScopedBlock()
    {
        await Throws<SelfWaitException>(() => OnOwnThread(() => Client.WithLock("k", (_, token) => Client.Acquire("k", token))));
        await Throws<ArgumentException>(() => Client.WithLock("k", async (_, token) => await Task.Delay(1, token)));
        await Throws<ArgumentException>(() => Client.WithLock("k", (_, _) => ValueTask.CompletedTask).AsTask());
        var error = await Throws<LockLostException>(() => OnOwnThread(() => Client.WithLock("k", (_, token) =>
        {
            Server.LoseAsync("k", default).Wait(Long, default);
            token.ThrowIfCancellationRequested();
        })));
        Check(error.InnerException is OperationCanceledException);
        using var held = Client.Acquire("k");
        Check(Client.TryAcquire("k") is null);
        await Throws<LockBusyException>(() => Task.FromResult(Client.Acquire("k", TimeSpan.Zero)));
    }

    public Task FinishedWorkReturnsItsResultWhileThePoolIsStarved() => OnOwnThread(() =>
    {
        using (Client.WithLock("k", (_, _) => new StarvedPool())) Check(Client.Pool.Releases.FlushAsync() is { IsCompleted: false });
        Check(Server.CreateClient().TryAcquire("k", Long / 2) is not null);
    });

    /// <summary>Returns the error of an acquire on a pool thread, whose I/O is queued behind work that blocks until it ends.</summary>
    private async Task<Exception?> AcquireBehindBlockedWork(int items)
    {
        var client = Server.CreateClient(options => options.ConnectTimeout = TimeSpan.FromSeconds(1));
        await client.LeadAsync("connects", "v", (_, _) => Task.CompletedTask);
        await using var keepsTheSession = await client.AcquireAsync("other", Long);
        var over = new TaskCompletionSource();
        return await Task.Run(() =>
        {
            for (var i = 0; i < items; i++) ThreadPool.QueueUserWorkItem(_ => over.Task.Wait());
            try
            {
                client.Acquire("k", TimeSpan.Zero).Dispose();
                return null;
            }
            catch (HoldfastException e)
            {
                return e;
            }
            finally
            {
                over.SetResult();
            }
        });
    }

    private sealed class BlockedContext : SynchronizationContext
    {
        public override void Post(SendOrPostCallback d, object? state) { }
    }

    /// <summary>An application's own client, which resumes on its caller's context.</summary>
#pragma warning disable CA1852 // DispatchProxy derives from it
    private class Decorator : DispatchProxy
    {
        private IHoldfastClient _inner = null!;

        public static IHoldfastClient Around(IHoldfastClient inner)
        {
            var proxy = Create<IHoldfastClient, Decorator>();
            ((Decorator)proxy)._inner = inner;
            return proxy;
        }

        protected override object? Invoke(MethodInfo? targetMethod, object?[]? args) => AwaitAsync((Task<ILockHandle>)targetMethod!.Invoke(_inner, args)!);

        private static async Task<ILockHandle> AwaitAsync(Task<ILockHandle> task) => await task;
    }
}
