// SPDX-License-Identifier: Apache-2.0

using System.Collections.Concurrent;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Threading.Channels;

namespace Holdfast.Tests;

/// <summary>The driver of ../README.md. It uses only the public API.</summary>
internal sealed class Driver
{
    private static readonly TimeSpan Minute = TimeSpan.FromMinutes(1);
    private readonly ConcurrentDictionary<string, (HoldfastClient Client, ConcurrentQueue<ILockHandle> Handles)> _clients = new();
    private readonly ConcurrentDictionary<string, object> _locks = new();
    private readonly ConcurrentDictionary<string, Loop> _loops = new();

    public int Run()
    {
        while (Console.ReadLine() is { } line)
        {
            var request = new Request(JsonNode.Parse(line)!);
            if (request["op"] == "exit")
            {
                Handle(request).ReleaseAsync().Wait();
                break;
            }
            _ = Task.Run(() => RespondAsync(request));
        }
        return 0;
    }

    private async Task RespondAsync(Request request)
    {
        object? result;
        try
        {
            result = request["op"] == "connect" ? Connect(request) : await ServeAsync(request);
        }
        catch (Exception e)
        {
            result = new { error = Kind(e), message = e.Message, reason = Reason((e as LockLostException)?.Reason) };
        }
        var response = JsonSerializer.SerializeToNode(result ?? new { })!;
        response["id"] = request.Number("id");
        Console.WriteLine(response.ToJsonString());
    }

    private static string Reason(LockLossReason? reason) => JsonNamingPolicy.SnakeCaseUpper.ConvertName($"{reason}");

    private static string Kind(Exception error) => error switch
    {
        LockBusyException => "busy",
        LockLostException => "lost",
        HoldfastUnavailableException => "unavailable",
        ArgumentException => "invalid_argument",
        OperationCanceledException => "cancelled",
        SelfWaitException => "self_wait",
        UnauthenticatedException => "unauthenticated",
        PermissionDeniedException => "permission_denied",
        ResourceExhaustedException => "resource_exhausted",
        _ => "other",
    };

    private object? Connect(Request r)
    {
        var options = new HoldfastOptions
        {
            Address = r.List("addresses") is [_, ..] addresses ? string.Join(',', addresses) : null,
            Namespace = r["namespace"],
            ClientName = r["name"],
            Ttl = r.Time("ttl"),
            ReconnectGrace = r.Time("reconnect_grace"),
            MaxHold = r.Time("max_hold"),
            TlsCa = r["tls_ca"],
            TlsCert = r["tls_cert"],
            TlsKey = r["tls_key"],
            TlsServerName = r["tls_server_name"],
            Token = r["token"],
            TokenFile = r["token_file"],
            BackgroundRelease = r.Flag("background_release"),
            ReleaseOnDisconnect = r.Flag("release_on_disconnect"),
        };
        options.ConnectTimeout = r.Time("connect_timeout") ?? options.ConnectTimeout;
        _clients[r["client"]!] = (new HoldfastClient(options), new());
        return null;
    }

    private async Task<object?> ServeAsync(Request r)
    {
        var (client, handles) = _clients[r["client"]!];
        using var cancel = new CancellationTokenSource();
        if (r.Number("cancel_after_us") is { } delay) cancel.CancelAfter(TimeSpan.FromMicroseconds(delay));
        var (wait, limit) = (r.Time("wait"), r.Number("limit"));
        return (r["op"], _locks.GetValueOrDefault(r.Name)) switch
        {
            ("close", _) => await Done(CloseAsync(client, handles)),
            ("acquire", _) => Keep(await (limit is null
                ? client.AcquireAllAsync(r.List("keys"), wait, r.Options, cancel.Token)
                : client.CreateSemaphore(r.List("keys")[0], limit.Value, r.Options).AcquireAsync(wait, cancel.Token))),
            ("campaign", _) => Keep(await client.CampaignAsync(r.Key, r["value"]!)),
            ("acquire_sessionless", _) => KeepSessionless(await (limit is null
                ? client.AcquireSessionlessAsync(r.Key, wait, r.Options, cancel.Token)
                : client.CreateSemaphore(r.Key, limit.Value, r.Options).AcquireSessionlessAsync(wait, cancel.Token))),
            ("restore", _) => KeepSessionless(client.Restore(r["handle"]!)),
            ("renew", ISessionlessLock held) => await Done(held.RenewAsync(r.Time("lease"))),
            ("release", ISessionlessLock held) => await Done(held.ReleaseAsync()),
            ("release", Block block) when block.Steps.Writer.TryComplete() => await Done(block.Call),
            ("release", _) => await Done(Handle(r).ReleaseAsync()),
            ("check", var held) => new { held = (held as ISessionlessLock)?.IsHeld ?? Handle(r).IsHeld },
            ("await_loss", _) => await AwaitLossAsync(Handle(r), r.Time("stall")),
            ("heartbeat", _) => await Done(Handle(r).HeartbeatAsync()),
            ("nest", _) => await NestAsync(client, r.Key),
            ("siblings", _) => new { results = await client.WithLockAsync(r.Key, (_, _) => r.Many(_ => OutcomeAsync(client, r.Key, wait))) },
            ("crowd", _) => new { acquired = (await r.Many(_ => OutcomeAsync(client, r.Key, 10 * Minute))).Count(outcome => outcome == "acquired") },
            ("burst", _) => await BurstAsync(client, handles, r),
            ("dispatch", _) => await DispatchAsync(client, r),
            ("enter", _) => await EnterAsync(client, r),
            ("inside", Block block) => await InsideAsync(client, block, r),
            ("observe", _) => await ObserveAsync(client, r),
            ("inspect", _) => Describe(await client.InspectAsync(r.Key)),
            ("lead", _) => await Done((_loops[r.Name] = new Loop()).RunAsync(client, r)),
            ("term", _) => _loops.GetValueOrDefault(r.Name)?.Describe() ?? new { started = 0, running = 0 },
            ("finish", _) => await Done(_loops[r.Name].Finish.Writer.WriteAsync(r.Flag("fail")).AsTask()),
            ("resign", _) => await Done(_loops[r.Name].Term!.ReleaseAsync()),
            ("cancel", _) => await Done(_loops[r.Name].Stop.CancelAsync()),
            _ => throw new NotSupportedException(r["op"]),
        };

        object Keep(ILockHandle handle)
        {
            _locks[r.Name] = handle;
            handles.Enqueue(handle);
            return Describe(handle);
        }

        object KeepSessionless(ISessionlessLock held)
        {
            _locks[r.Name] = held;
            return new { tokens = new[] { held.FencingToken }, key = held.Key, handle = held.Serialize(), shown = $"{held} {JsonSerializer.Serialize<object>(held)}" };
        }
    }

    private ILockHandle Handle(Request r) => _locks[r.Name] is Block block ? block.Handle : (ILockHandle)_locks[r.Name];

    private static object Describe(ILockHandle handle) => new { tokens = handle.FencingTokens.Values, owner = handle.GetOwner() };

    private static object Describe(LockState state) => new
    {
        locked = state.IsLocked,
        holders = state.Holders.Select(holder => new
        {
            note = holder.Note,
            mode = $"{holder.Mode}",
            name = holder.Client?.Name,
            host = holder.Client?.Host,
            pid = holder.Client?.ProcessId ?? 0,
            token = holder.FencingToken,
            held_ms = holder.HeldFor?.TotalMilliseconds,
            expires_ms = holder.ExpiresIn?.TotalMilliseconds,
        }),
        holder_count = state.HolderCount,
        waiters = state.Waiters.Select(waiter => new
        {
            note = waiter.Note,
            mode = $"{waiter.Mode}",
            name = waiter.Client?.Name,
            host = waiter.Client?.Host,
            pid = waiter.Client?.ProcessId ?? 0,
            waited_ms = waiter.WaitingFor?.TotalMilliseconds,
        }),
        waiter_count = state.WaiterCount,
    };

    private static async Task<object?> Done(Task task)
    {
        await task;
        return null;
    }

    // In C# an undisposed handle is running work (rule 3), so the application disposes its plain handles.
    private static async Task CloseAsync(HoldfastClient client, ConcurrentQueue<ILockHandle> handles)
    {
        while (handles.TryDequeue(out var handle)) _ = handle.DisposeAsync().AsTask();
        await client.DisposeAsync();
    }

    private static async Task<object> AwaitLossAsync(ILockHandle handle, TimeSpan? stall)
    {
        var fired = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        handle.Lost.Register(() =>
        {
            fired.SetResult();
            Thread.Sleep(stall.GetValueOrDefault());
        });
        await fired.Task;
        try
        {
            handle.ThrowIfLost();
            throw new InvalidOperationException("Lost fired for a held lock");
        }
        catch (LockLostException e)
        {
            return new { reason = Reason(e.Reason), message = e.Message };
        }
    }

    private static async Task<object> NestAsync(HoldfastClient client, string key)
    {
        await using var outer = await client.AcquireAsync(key);
        var inner = outer.Reenter();
        await inner.ReleaseAsync();
        return new { tokens = new[] { outer.FencingToken, inner.FencingToken }, held = outer.IsHeld };
    }

    private static async Task<string> OutcomeAsync(HoldfastClient client, string key, TimeSpan? wait)
    {
        try
        {
            await (await client.AcquireAsync(key, wait)).ReleaseAsync();
            return "acquired";
        }
        catch (HoldfastException e)
        {
            return Kind(e);
        }
    }

    private static async Task<object> BurstAsync(HoldfastClient client, ConcurrentQueue<ILockHandle> kept, Request r)
    {
        var (prefix, options) = (r["prefix"], r.Options);
        var handles = await r.Many(i => client.AcquireAsync($"{prefix}{i}", Minute, options));
        if (options.MaxHold is null) await Task.WhenAll(handles.Select(handle => handle.ReleaseAsync()));
        else Array.ForEach(handles, kept.Enqueue);
        return new { acquired = handles.Length };
    }

    private static async Task<object> DispatchAsync(HoldfastClient client, Request r)
    {
        var semaphore = r.Number("limit") is { } limit ? client.CreateSemaphore(r.Key, limit) : null;
        List<ILockHandle> handles = [];
        for (var i = 0; i < r.Number("count"); i++)
        {
            if (await (semaphore?.TryAcquireAsync() ?? client.TryAcquireAsync(r.Key)) is { } handle) handles.Add(handle);
        }
        await Task.WhenAll(handles.Select(handle => handle.ReleaseAsync()));
        return new { acquired = handles.Count };
    }

    private async Task<object> EnterAsync(HoldfastClient client, Request r)
    {
        var (entered, steps) = (new TaskCompletionSource<ILockHandle>(), Channel.CreateUnbounded<Func<Task>>());
        var call = client.WithLockAsync(r.Key, async (handle, _) =>
        {
            entered.SetResult(handle);
            await foreach (var step in steps.Reader.ReadAllAsync(CancellationToken.None)) await step();
        });
        await await Task.WhenAny(call, entered.Task);
        _locks[r.Name] = new Block(await entered.Task, steps, call);
        return Describe(await entered.Task);
    }

    private static Task<object> InsideAsync(HoldfastClient client, Block block, Request r)
    {
        Task<object> Inner() => client.WithLockAsync(r.Key, (handle, _) => Task.FromResult(Describe(handle)), r.Time("wait"));
        var result = new TaskCompletionSource<object>();
        block.Steps.Writer.TryWrite(async () => result.SetFromTask(await Task.WhenAny(r.Key == block.Handle.Key ? block.Handle.LendAsync(Inner) : Inner())));
        return result.Task;
    }

    private static async Task<object> ObserveAsync(HoldfastClient client, Request r)
    {
        List<string> values = [];
        await foreach (var leader in client.ObserveAsync(r.Key))
        {
            if (leader is not null) values.Add(leader.Value);
            if (leader?.Value == r["until"]) break;
        }
        return new { values };
    }

    private sealed record Block(ILockHandle Handle, Channel<Func<Task>> Steps, Task Call);

    private sealed class Loop
    {
        private readonly Lock _gate = new();
        private (int Started, int Running, long Token, CancellationToken Stopping) _term;

        public ILockHandle? Term { get; private set; }
        public CancellationTokenSource Stop { get; } = new();
        public Channel<bool> Finish { get; } = Channel.CreateUnbounded<bool>();

        public Task RunAsync(HoldfastClient client, Request r) => client.LeadAsync(r.Key, r["value"]!, async (term, stopping) =>
        {
            Term = term;
            lock (_gate) _term = (_term.Started + 1, _term.Running + 1, term.FencingToken, stopping);
            var fail = await Finish.Reader.ReadAsync(CancellationToken.None);
            lock (_gate) _term.Running--;
            if (fail) throw new InvalidOperationException("the work failed");
        }, cancellationToken: Stop.Token);

        public object Describe()
        {
            lock (_gate)
            {
                return new { started = _term.Started, running = _term.Running, tokens = new[] { _term.Token }, stopping = _term.Stopping.IsCancellationRequested };
            }
        }
    }

    private sealed class Request(JsonNode json)
    {
        public string Key => this["key"]!;
        public string Name => this["lock"] ?? "";

        public LockOptions Options => new()
        {
            Shared = this["mode"] == "shared",
            Lease = Time("lease"),
            MaxHold = Time("max_hold"),
            MinHold = Time("min_hold"),
            HeartbeatTimeout = Time("heartbeat"),
            Owner = this["owner"],
            Note = this["note"],
        };

        public string? this[string name] => (string?)json[name];
        public int? Number(string name) => (int?)json[name];
        public bool Flag(string name) => (bool?)json[name] ?? false;
        public TimeSpan? Time(string name) => Number($"{name}_ms") is { } ms ? TimeSpan.FromMilliseconds(ms) : null;
        public string[] List(string name) => [.. json[name]?.AsArray().GetValues<string>() ?? []];
        public Task<T[]> Many<T>(Func<int, Task<T>> work) => Task.WhenAll(Enumerable.Range(0, Number("count")!.Value).Select(i => Task.Run(() => work(i))));
    }
}
