// SPDX-License-Identifier: Apache-2.0

// The C# client that libraries.py measures: Bench HOST:PORT. ../README.md describes its input and output.
using System.Diagnostics;
using System.Globalization;
using Holdfast;

var keys = 0L;
while (Console.ReadLine()?.Split(' ') is [var load, var argument])
{
    await using var client = new HoldfastClient(new() { Address = args[0], BackgroundRelease = load == "background" });
    await Pair(client, "connect");
    var amount = double.Parse(argument, CultureInfo.InvariantCulture);
    var (figure, pairs) = await (load switch
    {
        "alone" or "background" => Alone(client, amount),
        "pairs" => Pairs(client, amount),
        "memory" => Memory(client, (int)amount),
        _ => throw new ArgumentException($"unknown load {load}"),
    });
    Console.WriteLine(FormattableString.Invariant($"{figure} {pairs}"));
}

async Task<(double, int)> Alone(HoldfastClient client, double seconds)
{
    List<double> times = [];
    for (var watch = Stopwatch.StartNew(); watch.Elapsed is var start && start.TotalSeconds < seconds;)
    {
        await Pair(client, $"alone-{++keys}");
        times.Add((watch.Elapsed - start).TotalMicroseconds);
    }
    return (times.Order().ElementAt(times.Count / 2), times.Count);
}

static async Task<(double, int)> Pairs(HoldfastClient client, double seconds)
{
    var (watch, done) = (Stopwatch.StartNew(), 0);
    await Task.WhenAll(Enumerable.Range(0, 64).Select(async number =>
    {
        for (; watch.Elapsed.TotalSeconds < seconds; Interlocked.Increment(ref done)) await Pair(client, $"own-{number}");
    }));
    return (done / seconds, done);
}

static async Task<(double, int)> Memory(HoldfastClient client, int count)
{
    List<long> heap = [];
    foreach (var pairs in new[] { 10_000, count })
    {
        await Parallel.ForAsync(0, pairs, new ParallelOptions { MaxDegreeOfParallelism = 200 }, (i, _) => Pair(client, $"once-{i}"));
        heap.Add(GC.GetTotalMemory(forceFullCollection: true));
    }
    return ((heap[1] - heap[0]) / 1024, count);
}

static async ValueTask Pair(HoldfastClient client, string key) => await (await client.AcquireAsync(key)).DisposeAsync();
