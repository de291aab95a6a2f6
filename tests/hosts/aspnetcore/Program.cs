// SPDX-License-Identifier: Apache-2.0

// The ASP.NET Core host of ../README.md. It also serves the order service's endpoint, on the tests' counter.
using Holdfast;
using OrderService;

using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false }) { Timeout = Timeout.InfiniteTimeSpan };
var counter = new Counter(http, Environment.GetEnvironmentVariable("COUNTER_URL")!);
var builder = WebApplication.CreateBuilder(args);
builder.Services.AddHoldfast().AddSingleton<IOrders>(counter);

var app = builder.Build();
app.MapGet("/ready", () => { });
app.MapPost("/orders/{id:long}", OrderEndpoint.SubmitAsync);
app.MapPost("/increment", (IHoldfastClient locks, CancellationToken aborted) => locks.WithLockAsync(
    "counter", (handle, _) => counter.IncrementAsync(handle.FencingToken, int.MaxValue), TimeSpan.FromMinutes(1), cancellationToken: aborted));
app.MapPost("/starve", (string marker) =>
{
    // Until the test deletes the marker. The cap keeps the pool from recovering by adding threads.
    ThreadPool.SetMaxThreads(Environment.ProcessorCount, Environment.ProcessorCount);
    File.WriteAllText(marker, "");
    for (var i = 0; i < 1000; i++) ThreadPool.QueueUserWorkItem(_ => { while (File.Exists(marker)) Thread.Sleep(50); });
});
// The least favourable order: the client is disposed while requests run.
app.Lifetime.ApplicationStopping.Register(app.Services.GetRequiredService<HoldfastClient>().Dispose);
app.Run();

/// <summary>It ignores a loss, so only the lock prevents a second order.</summary>
internal sealed class Counter(HttpClient http, string url) : IOrders
{
    public Task<bool> SubmitAsync(long id, long fencingToken, CancellationToken lockLost) => IncrementAsync(fencingToken, 1);

    public async Task<bool> IncrementAsync(long token, int limit)
    {
        var value = await http.GetFromJsonAsync<int>(url);
        if (value < limit) (await http.PostAsync($"{url}?value={value + 1}&token={token}", null)).Dispose();
        return value < limit;
    }
}
