// SPDX-License-Identifier: Apache-2.0

namespace Holdfast.Tests;

internal sealed class ReentryTests : TestBase
{
    public async Task ALoanAdmitsOneChildAtATime()
    {
        await using var outer = await Client.AcquireAsync("k");
        var inside = 0;
        await outer.LendAsync(() => Task.WhenAll(Enumerable.Range(0, 20).Select(_ => Task.Run(async () =>
        {
            await using var inner = await Client.AcquireAsync("k");
            Check(Interlocked.Increment(ref inside) == 1 && inner.FencingToken == outer.FencingToken);
            await inner.LendAsync(() => Client.WithLockAsync("k", (_, token) => Task.Delay(2, token)));
            Interlocked.Decrement(ref inside);
        }))));
        Check(outer.IsHeld && await Client.TryAcquireAsync("k") is null);
    }

    public async Task ALoanEndsWithItsLastBorrowerAndAdmitsNobodyLater()
    {
        await using var outer = await Client.AcquireAsync("k");
        var (borrowed, later) = (new TaskCompletionSource<ILockHandle>(), new TaskCompletionSource());
        Task<ILockHandle?>? straggler = null;
        var loan = outer.LendAsync(async () =>
        {
            straggler = later.Task.ContinueWith(_ => Client.TryAcquireAsync("k")).Unwrap();
            using (var first = await Client.AcquireAsync("k")) borrowed.SetResult(first.Reenter());
        });
        using (await borrowed.Task)
        {
            Check(await outer.LendAsync(() => Client.TryAcquireAsync("k", TimeSpan.FromMilliseconds(50))) is null);
            Check(!loan.IsCompleted);
        }
        await loan;
        later.SetResult();
        Check(await straggler! is null);
    }

    public async Task EachKeyOfALoanHasItsOwnBorrower()
    {
        await using var outer = await Client.AcquireAllAsync(["a", "b"]);
        await outer.LendAsync(async () =>
        {
            Task<ILockHandle> both;
            await using (await Client.AcquireAsync("b"))
            {
                // Each of these gets the turn for "a", and must return it.
                Check(await Client.TryAcquireAllAsync(["a", "b"]) is null);
                using var soon = new CancellationTokenSource(20);
                await Throws<OperationCanceledException>(() => Client.AcquireAllAsync(["a", "b"], cancellationToken: soon.Token));
                await using var nested = await Client.AcquireAsync("a", TimeSpan.Zero);
                both = Client.AcquireAllAsync(["b", "a"]);
                Check(!both.IsCompleted);
            }
            await using (await both) Check(await Client.TryAcquireAsync("a") is null && await Client.TryAcquireAsync("b") is null);
        });
    }

    public async Task ABorrowersBlockDoesNotWaitForItselfInASecondLoan()
    {
        await using var outer = await Client.AcquireAsync("k");
        await outer.LendAsync(() => Client.WithLockAsync("k", (_, _) =>
            Throws<SelfWaitException>(() => outer.LendAsync(() => Client.TryAcquireAsync("k")))));
    }

    public async Task ABorrowerThatLocksTheKeyAgainGetsTheSelfWaitError()
    {
        await using var outer = await Client.AcquireAsync("k");
        async Task Layer(int below, TimeSpan? timeout)
        {
            await using var handle = await Client.AcquireAsync("k", timeout);
            if (below > 0) await Layer(below - 1, timeout);
        }
        await Throws<SelfWaitException>(() => outer.LendAsync(() => Layer(1, TimeSpan.FromMilliseconds(50))));
        Check(await outer.LendAsync(async () =>
        {
            await using var own = await Client.AcquireAsync("k");
            return await Client.TryAcquireAsync("k", TimeSpan.FromMilliseconds(50));
        }) is null);
        await outer.LendAsync(async () =>
        {
            // Neither an earlier borrower that has left nor a sibling is this call's own.
            await (await Client.AcquireAsync("k")).ReleaseAsync();
            await using var sibling = await Task.Run(() => Client.AcquireAsync("k"));
            await Throws<LockBusyException>(() => Layer(0, TimeSpan.FromMilliseconds(50)));
        });
    }

    public async Task ABorrowerThatRunsInParallelIsNoSelfWait()
    {
        await using var outer = await Client.AcquireAsync("k");
        static async Task Use(Task<ILockHandle> acquire, Task work)
        {
            await using (await acquire) await work;
        }
        await outer.LendAsync(async () =>
        {
            var (done, brief) = (new TaskCompletionSource(), TimeSpan.FromMilliseconds(50));
            var first = Use(Client.AcquireAsync("k"), done.Task);
            await Throws<LockBusyException>(() => Task.Run(() => Client.AcquireAsync("k", brief)));
            await Throws<LockBusyException>(() => Task.WhenAll(Client.AcquireAsync("k", brief), Client.AcquireAsync("k", brief)));
            var second = Use(Client.AcquireAsync("k"), Task.CompletedTask);
            await Until(() => second.IsCompleted || Warnings.Any(warning => warning.Contains("Reenter")));
            done.SetResult();
            await Task.WhenAll(first, second);
        });
    }

    public async Task ALossFailsTheWaitingBorrowers()
    {
        await using var outer = await Client.AcquireAsync("k");
        await outer.LendAsync(async () =>
        {
            await using var first = await Client.AcquireAsync("k");
            var second = Client.AcquireAsync("k", Long);
            await Server.LoseAsync("k");
            await Throws<LockLostException>(() => second);
            await Throws<LockLostException>(() => Client.AcquireAsync("k"));
        });
    }

    public async Task ALoanKeepsTheKeyAfterTheLenderHasReleased()
    {
        var outer = await Client.AcquireAsync("k");
        await outer.LendAsync(async () =>
        {
            await outer.ReleaseAsync();
            await (await Client.AcquireAsync("k", options: new() { Lease = Long })).ReleaseAsync();
            Check(await IsLocked("k"));
        });
        Check(!(await Client.InspectAsync("k")).IsLocked);
    }

    public Task WaitingForTheEnclosingBlockIsAnErrorThatNamesBothWays() => Client.WithLockAsync("k", async (_, token) =>
    {
        var error = await Throws<SelfWaitException>(() => Client.AcquireAsync("k", token));
        Check(error.Message.Contains("Reenter") && error.Message.Contains("LendAsync"));
        await Throws<SelfWaitException>(() => Client.AcquireSessionlessAsync("k"));
        await Throws<SelfWaitException>(() => Client.LeadAsync("k", "v", (_, _) => Task.CompletedTask));
        await Throws<SelfWaitException>(() => Client.WithLockAsync("r", (_, _) => Client.AcquireAllAsync(["r", "k"], null, new() { Shared = true }, token),
            options: new() { Shared = true }));
        Check(await Client.TryAcquireAsync("k", default, new() { Independent = true }, token) is null);
    });

    public Task ChildrenOfABlockExcludeEachOtherOnAnotherKey() => Client.WithLockAsync("k", async (_, _) =>
        Check((await Task.WhenAll(Enumerable.Range(0, 20).Select(_ => Client.TryAcquireAsync("other")))).Count(handle => handle is not null) == 1));

    public async Task ANestedReaderPassesAWaitingWriter()
    {
        var read = new LockOptions { Shared = true };
        await await Client.WithLockAsync("k", async (_, token) =>
        {
            var writer = Server.CreateClient().AcquireAsync("k", token);
            while ((await Client.InspectAsync("k", token)).WaiterCount == 0) await Task.Delay(10, token);
            await using var inner = await Client.AcquireAsync("k", TimeSpan.Zero, read, token);
            return writer;
        }, options: read);
    }
}
