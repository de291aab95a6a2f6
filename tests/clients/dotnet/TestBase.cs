// SPDX-License-Identifier: Apache-2.0

using System.Collections.Concurrent;
using System.Diagnostics;
using System.Runtime.CompilerServices;
using Holdfast.Testing;

namespace Holdfast.Tests;

/// <summary>Each public method of a subclass is a test. One that is not static gets a new daemon.</summary>
internal abstract class TestBase : IAsyncDisposable
{
    public static readonly TimeSpan Long = TimeSpan.FromSeconds(60);

    protected HoldfastTestServer Server { get; private set; } = null!;
    protected HoldfastClient Client { get; private set; } = null!;
    protected ConcurrentQueue<string> Warnings { get; } = new();

    public async Task<TestBase> StartAsync()
    {
        Server = await HoldfastTestServer.StartAsync(binary: Binary("holdfastd"));
        Client = Server.CreateClient(options => options.OnWarning = (message, _) => Warnings.Enqueue(message));
        return this;
    }

    public ValueTask DisposeAsync() => Server.DisposeAsync();

    protected static string Binary(string name) => Path.Combine(Environment.GetEnvironmentVariable("HOLDFAST_BIN") ?? "build/bin", name);

    protected static void Check(bool condition, [CallerArgumentExpression(nameof(condition))] string what = "")
    {
        if (!condition) throw new InvalidOperationException($"expected: {what}");
    }

    protected static async Task<T> Throws<T>(Func<Task> action, [CallerArgumentExpression(nameof(action))] string what = "") where T : Exception
    {
        try
        {
            await action();
        }
        catch (T e)
        {
            return e;
        }
        throw new InvalidOperationException($"expected {typeof(T).Name}: {what}");
    }

    protected static async Task Until(Func<bool> condition, [CallerArgumentExpression(nameof(condition))] string what = "")
    {
        for (var watch = Stopwatch.StartNew(); !condition(); await Task.Delay(10)) Check(watch.Elapsed < Long, what);
    }

    /// <summary>Runs a program without the thread pool.</summary>
    protected static string Output(string program, params string[] arguments)
    {
        using var process = Process.Start(new ProcessStartInfo(program, arguments) { RedirectStandardOutput = true })!;
        return process.StandardOutput.ReadToEnd();
    }

    protected static Task OnOwnThread(Action action) => Task.Factory.StartNew(action, TaskCreationOptions.LongRunning);

    protected async Task<bool> IsLocked(string key) => (await Server.CreateClient().InspectAsync(key)).IsLocked;

    /// <summary>Blocks every thread of the pool until it is disposed.</summary>
    protected sealed class StarvedPool : IDisposable
    {
        private readonly ManualResetEvent _over = new(false);
        private readonly int _workers, _ports;

        public StarvedPool()
        {
            ThreadPool.GetMaxThreads(out _workers, out _ports);
            Check(ThreadPool.SetMaxThreads(Environment.ProcessorCount, _ports));
            for (var i = 0; i < ThreadPool.ThreadCount + 2 * Environment.ProcessorCount; i++) ThreadPool.QueueUserWorkItem(_ => _over.WaitOne());
        }

        public void Dispose()
        {
            _over.Set();
            ThreadPool.SetMaxThreads(_workers, _ports);
        }
    }
}
