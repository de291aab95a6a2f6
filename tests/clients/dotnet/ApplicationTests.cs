// SPDX-License-Identifier: Apache-2.0

using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using Holdfast.Testing;

namespace Holdfast.Tests;

internal sealed class ApplicationTests : TestBase
{
    public void AStarvedPoolKeepsLocksEndsTermsAndStillReportsTheLoss()
    {
        var held = Client.AcquireAsync("k", options: new() { Lease = TimeSpan.FromSeconds(6) }).Result;
        var term = Client.CampaignAsync("e", "v").Result;
        var onPool = new TaskCompletionSource<bool>();
        held.Lost.Register(() => onPool.SetResult(Thread.CurrentThread.IsThreadPoolThread));
        string Rival(string key, string wait) => Output(Binary("holdfast"), $"--address={Server.Address}", "run", $"--wait={wait}", key, "--", "echo", "entered");

        using (new StarvedPool())
        {
            Check(onPool.Task.Wait(Long) && !onPool.Task.Result && !held.IsHeld);
            Check(Rival("e", "60s").Contains("entered") && !term.IsHeld);
            Check(Rival("k", "1s") == "");
        }
        held.Dispose();
        Check(Rival("k", "60s").Contains("entered"));
    }

    public static async Task AtARemoteDaemonAStarvedClientsLockOutlastsItsElectionButEnds()
    {
        await using var server = await HoldfastTestServer.StartAsync(binary: Binary("holdfastd"), flags: ["--behind-proxy"]);
        var client = server.CreateClient();
        await using var held = await client.AcquireAsync("k");
        await using var term = await client.CampaignAsync("e", "v");
        string Rival(string key, string wait) => Output(Binary("holdfast"), $"--address={server.Address}", "run", $"--wait={wait}", key, "--", "echo", "entered");
        await OnOwnThread(() =>
        {
            using var starved = new StarvedPool();
            Check(Rival("e", "60s").Contains("entered")); // so the default TTL has passed
            Check(Rival("k", "4s") == "");
            Check(Rival("k", "40s").Contains("entered") && !held.IsHeld);
        });
    }

    public async Task NeitherCollectionNorDisposingTheClientFreesAKey()
    {
        await Client.AcquireAsync("dropped");
        var kept = await Client.AcquireAsync("kept");
        GC.Collect();
        GC.WaitForPendingFinalizers();
        await Client.DisposeAsync();
        Check(kept is { IsHeld: false, Lost.IsCancellationRequested: true, LossReason: LockLossReason.SessionClosed });
        Check(await Server.CreateClient().TryAcquireAsync("kept", TimeSpan.FromSeconds(1.5)) is null);
        await kept.DisposeAsync();
        Check(!await IsLocked("kept") && await IsLocked("dropped"));
        await Throws<ObjectDisposedException>(() => Client.TryAcquireAsync("later"));
    }

    public async Task OnlyReleaseAndTheScopedCallThrowALoss()
    {
        var handle = await Client.AcquireAsync("k");
        var (second, third) = (handle.Reenter(), handle.Reenter());
        await Server.LoseAsync("k");
        second.Dispose();
        await third.DisposeAsync();
        Check((await Throws<LockLostException>(() => handle.ReleaseAsync())).Reason == LockLossReason.Forced);
        await handle.ReleaseAsync();
        var error = await Throws<LockLostException>(() => Client.WithLockAsync("k", (_, token) => Task.WhenAll(Server.LoseAsync("k", default), Task.Delay(-1, token))));
        Check(error.InnerException is OperationCanceledException);
    }

    public async Task ALossCallbackThatBlocksOrThrowsDelaysNoOther()
    {
        var (first, second) = (await Client.AcquireAsync("a"), await Client.AcquireAsync("b"));
        var secondLost = second.Lost;
        first.Lost.Register(() =>
        {
            first.DisposeAsync().AsTask().Wait();
            secondLost.WaitHandle.WaitOne();
            throw new InvalidOperationException();
        });
        await Server.LoseAsync("a");
        await Server.LoseAsync("b");
        await Until(() => Warnings.Any(warning => warning.Contains("callback")));
    }

    public async Task ALossCallbackCanWaitForItsScopedBlockToBeCancelled()
    {
        var cancelled = new TaskCompletionSource<bool>(TaskCreationOptions.RunContinuationsAsynchronously);
        await Throws<LockLostException>(() => Client.WithLockAsync("k", (handle, token) =>
        {
            handle.Lost.Register(() => cancelled.SetResult(token.WaitHandle.WaitOne(Long / 2)));
            return Task.WhenAll(Server.LoseAsync("k", default), cancelled.Task);
        }));
        Check(await cancelled.Task);
    }

    public async Task MistakesAreArgumentErrorsAndAnOutageIsNeverNull()
    {
        var client = Server.CreateClient(options => (options.Address, options.ConnectTimeout) = (Server.Address + "-missing", TimeSpan.FromMilliseconds(50)));
        foreach (var key in new[] { null, "", "\ud800", "a\nb", new string('ü', 257) }) await Throws<ArgumentException>(() => client.TryAcquireAsync(key!));
        await Throws<ArgumentException>(() => client.TryAcquireAsync("k", -Long));
        await Throws<ArgumentException>(() => client.AcquireAllAsync(["k", "k"]));
        await Throws<ArgumentException>(() => client.CreateSemaphore("k", 0).TryAcquireAsync());
        await Throws<ArgumentException>(() => client.CampaignAsync("k", "v", new() { Shared = true }));
        await Throws<HoldfastUnavailableException>(() => client.TryAcquireAsync("k", TimeSpan.MaxValue));
        await Throws<HoldfastUnavailableException>(() => client.TryAcquireSessionlessAsync("k"));
        foreach (var address in new[] { "", "localhost", "http://localhost:1", "localhost:0", "::1:7", "unix://relative", "plaintext.invalid:1" })
        {
            await Throws<ArgumentException>(() => Task.FromResult(Server.CreateClient(options => (options.Address, options.Token) = (address, "t"))));
        }
    }

    public async Task AcquiresAreTracedAndTheOwnerIsNeverShown()
    {
        ConcurrentQueue<Activity> spans = [];
        using var listener = new ActivityListener
        {
            ShouldListenTo = source => source.Name == HoldfastClient.ActivitySourceName,
            Sample = (ref _) => ActivitySamplingResult.AllData,
            ActivityStopped = spans.Enqueue,
        };
        ActivitySource.AddActivityListener(listener);
        using var parent = new Activity("request").Start();
        var handle = await Client.WithLockAsync("k", (held, _) =>
        {
            Check(Output(Binary("holdfast"), $"--address={Server.Address}", "inspect", "--json", "k").Contains($"{parent.TraceId}"));
            return Task.FromResult(held);
        });
        Check(spans.Select(span => span.OperationName).SequenceEqual(["holdfast.acquire", "holdfast.hold"]));
        Check(spans.All(span => span.Parent == parent && handle.FencingToken.Equals(span.GetTagItem("holdfast.fencing_token"))));
        Check(!$"{handle} {JsonSerializer.Serialize<object>(handle)} {new LockOptions { Owner = handle.GetOwner() }}".Contains(handle.GetOwner()));
    }

    public static async Task ANameMovesOnFromItsSilentAddress()
    {
        using var silent = new TcpListener(IPAddress.Loopback, 0);
        silent.Start();
        var port = ((IPEndPoint)silent.LocalEndpoint).Port;
        await using var server = await HoldfastTestServer.StartAsync(binary: Binary("holdfastd"), flags: [$"--listen=127.0.0.2:{port}"]);
        // Each client begins at a random address.
        await Task.WhenAll(Enumerable.Range(0, 8).Select(async number =>
        {
            await using var client = new HoldfastClient(
                new() { Address = $"locks.test:{port}", ConnectTimeout = TimeSpan.FromSeconds(3) }, _ => null,
                (_, _) => Task.FromResult<IPAddress[]>([IPAddress.Loopback, IPAddress.Parse("127.0.0.2")]));
            await client.LeadAsync($"{number}", "v", (_, _) => Task.CompletedTask);
        }));
    }

    public void ASlowStartDoesNotUseUpTheConnectTimeout()
    {
        foreach (var scenario in new[] { "slow-session", "slow-sessionless" }) Check(ChildProcess.Run(scenario, Server.Address) == "acquired", scenario);
    }

    public static async Task TheMaxHoldWarningReachesAProgramWithoutLogging()
    {
        await using var server = await HoldfastTestServer.StartAsync(binary: Binary("holdfastd"), flags: ["--default-max-hold=10s"]);
        foreach (var scenario in new[] { "long-hold", "long-hold-in-host" }) Check(ChildProcess.Run(scenario, server.Address).Contains("four fifths"), scenario);
    }

    public async Task TestServersAreIsolatedAndExplainTheirFailures()
    {
        await using var guest = await HoldfastTestServer.StartAsync(Server.Address);
        await guest.HoldAsync("k");
        Check(await guest.CreateClient().TryAcquireAsync("k") is null);
        await Throws<InvalidOperationException>(() => Server.LoseAsync("k"));
        Check((await Throws<HoldfastException>(() => HoldfastTestServer.StartAsync(binary: Binary("missing")))).Message.Contains("HOLDFAST_TEST_BINARY"));
        Check((await Throws<HoldfastException>(() => HoldfastTestServer.StartAsync(null, Binary("holdfastd"), ["--wrong"]))).Message.Contains("--wrong"));
    }
}
