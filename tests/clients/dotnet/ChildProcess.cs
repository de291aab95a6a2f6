// SPDX-License-Identifier: Apache-2.0

using System.Diagnostics;
using System.Security.Cryptography.X509Certificates;
using Microsoft.Extensions.DependencyInjection;

namespace Holdfast.Tests;

/// <summary>Scenarios that need a new process: its start-up, its environment or its standard error.</summary>
internal static class ChildProcess
{
    /// <summary>Returns what the scenario wrote to standard error.</summary>
    public static string Run(string scenario, string address, params (string Name, string Value)[] environment)
    {
        var start = new ProcessStartInfo(Environment.ProcessPath!, [typeof(ChildProcess).Assembly.Location, "child", scenario, address]);
        foreach (var (name, value) in environment) start.Environment[name] = value;
        start.RedirectStandardError = true;
        using var process = Process.Start(start)!;
        return process.StandardError.ReadToEnd().Trim();
    }

    public static async Task<int> MainAsync(string scenario, string address)
    {
        if (scenario.StartsWith("slow", StringComparison.Ordinal))
        {
            AppDomain.CurrentDomain.AssemblyLoad += (_, loaded) => Thread.Sleep(loaded.LoadedAssembly.GetName().Name == "System.Net.Sockets" ? 6000 : 0);
        }
        if (scenario == "tls")
        {
            // On a busy machine, reading the trust store could use up the connect timeout.
            using var roots = new X509Store(StoreName.Root, StoreLocation.LocalMachine, OpenFlags.ReadOnly);
            _ = roots.Certificates;
        }
        var options = new HoldfastOptions { Address = address, ConnectTimeout = TimeSpan.FromSeconds(scenario == "tls" ? 10 : 5), UseTls = scenario == "tls" };
        var client = scenario == "long-hold-in-host"
            ? new ServiceCollection().AddHoldfast(hosted => hosted.Address = address).BuildServiceProvider().GetRequiredService<HoldfastClient>()
            : new HoldfastClient(options);
        try
        {
            if (scenario == "slow-sessionless") await client.AcquireSessionlessAsync(scenario);
            else await client.WithLockAsync(scenario, (_, lost) => Task.Delay(scenario.StartsWith("long-hold", StringComparison.Ordinal) ? -1 : 0, lost));
            Console.Error.WriteLine("acquired");
        }
        catch (HoldfastException e)
        {
            Console.Error.WriteLine(e.Message);
        }
        return 0;
    }
}
