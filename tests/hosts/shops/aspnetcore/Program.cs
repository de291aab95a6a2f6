// SPDX-License-Identifier: Apache-2.0

// The shop in ASP.NET Core. The build uses no NuGet feed, so it reaches the database through the test's HTTP gateway.
using Holdfast;

var builder = WebApplication.CreateBuilder(args);
builder.Services.AddHoldfast().AddSingleton<Claims>().AddHostedService<DailyReport>();
var app = builder.Build();
var wait = TimeSpan.FromSeconds(5);
app.MapGet("/ready", () => { });
app.MapPost("/orders/{id:long}", async (long id, Claims claims) => Results.StatusCode(await claims.ClaimAsync($"order:{id}", 1, wait)));
app.MapPost("/stock", async (Claims claims) => Results.StatusCode(await claims.ClaimAsync("stock", 500, wait)));
app.Run();

internal sealed class Claims(IHoldfastClient locks) : IDisposable
{
    private readonly HttpClient _database = new(new SocketsHttpHandler { UseProxy = false })
    {
        BaseAddress = new Uri(Environment.GetEnvironmentVariable("GATEWAY_URL")!),
    };

    /// <summary>Returns the status of the response.</summary>
    public async Task<int> ClaimAsync(string name, int limit, TimeSpan wait)
    {
        try
        {
            return await locks.WithLockAsync(name, async (_, lost) =>
            {
                if (await _database.GetFromJsonAsync<int>($"/{name}", lost) >= limit) return StatusCodes.Status409Conflict;
                (await _database.PostAsync($"/{name}", null, lost)).EnsureSuccessStatusCode().Dispose();
                return StatusCodes.Status201Created;
            }, wait);
        }
        catch (LockBusyException)
        {
            return StatusCodes.Status429TooManyRequests;
        }
        catch (HoldfastUnavailableException)
        {
            return StatusCodes.Status503ServiceUnavailable;
        }
    }

    public void Dispose() => _database.Dispose();
}

internal sealed class DailyReport(Claims claims) : BackgroundService
{
    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        using var timer = new PeriodicTimer(TimeSpan.FromMilliseconds(300));
        while (await timer.WaitForNextTickAsync(stoppingToken))
        {
            await claims.ClaimAsync($"report:{DateTimeOffset.UtcNow.ToUnixTimeSeconds()}", 1, TimeSpan.Zero);
        }
    }
}
