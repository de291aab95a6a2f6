// SPDX-License-Identifier: Apache-2.0

using System.Collections.Concurrent;
using Holdfast.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Holdfast.Tests;

internal sealed class HostingTests : TestBase
{
    public async Task OneHostLeadsAtATimeAndLogsItsLoss()
    {
        using IHost first = Build(), second = Build();
        await first.StartAsync();
        await Until(() => Leads(first));
        await second.StartAsync();
        while ((await Client.InspectAsync("e")).WaiterCount == 0) await Task.Delay(10);
        Check(!Leads(second));
        await Server.LoseAsync("e");
        await Until(() => Leads(second) && !Leads(first) && Warnings.Any(warning => warning.Contains("was lost")));
        await second.StopAsync();
        await Until(() => Leads(first));
        await first.StopAsync();
        Check(!await IsLocked("e"));
    }

    public async Task WrongConfigurationStopsTheHostAndIsNamed()
    {
        foreach (var (name, value) in new[] { ("Adress", "x"), ("Ttl", "10"), ("ConnectTimeout", "5s") })
        {
            using var host = Build($"Holdfast:{name}={value}");
            Check((await Throws<Exception>(() => host.StartAsync())).Message.Contains(name), name);
        }
    }

    public async Task AnOutageOnlyDegradesTheHost()
    {
        foreach (var (suffix, status) in new[] { ("", HealthStatus.Healthy), ("-missing", HealthStatus.Degraded), ($"-missing,{Server.Address}", HealthStatus.Healthy) })
        {
            using var host = Build($"Holdfast:Address={Server.Address}{suffix}");
            await host.StartAsync();
            Check((await host.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync()).Status == status, $"{status}");
            await host.StopAsync();
        }
    }

    private static bool Leads(IHost host) => host.Services.GetServices<IHostedService>().OfType<Worker>().Single().IsLeader;

    private IHost Build(params string[] settings)
    {
        var builder = Host.CreateEmptyApplicationBuilder(new() { Args = [$"Holdfast:Address={Server.Address}", "Holdfast:ConnectTimeout=00:01:00", .. settings] });
        builder.Logging.AddProvider(new Recorder(Warnings));
        builder.Services.AddHoldfast().AddHostedService<Worker>().AddHealthChecks().AddHoldfast(timeout: Long);
        return builder.Build();
    }

    private sealed class Worker(IHoldfastClient client) : LeaderService(client, "e")
    {
        protected override Task LeadAsync(ILockHandle term, CancellationToken cancellationToken) => Task.Delay(-1, cancellationToken);
    }

    private sealed class Recorder(ConcurrentQueue<string> lines) : ILoggerProvider, ILogger
    {
        public ILogger CreateLogger(string categoryName) => this;
        public IDisposable? BeginScope<T>(T state) where T : notnull => null;
        public bool IsEnabled(LogLevel level) => true;
        public void Log<T>(LogLevel level, EventId id, T state, Exception? error, Func<T, Exception?, string> format) => lines.Enqueue(format(state, error));
        public void Dispose() { }
    }
}
