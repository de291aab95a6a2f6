// SPDX-License-Identifier: Apache-2.0

using Holdfast;

namespace OrderService;

internal interface IOrders
{
    /// <summary>Creates the order unless it exists, and returns whether it did. Only one caller at a time is safe.</summary>
    Task<bool> SubmitAsync(long id, long fencingToken, CancellationToken lockLost);
}

internal static class OrderEndpoint
{
    public static async Task<IResult> SubmitAsync(long id, IHoldfastClient locks, IOrders orders, CancellationToken aborted)
    {
        try
        {
            await using var handle = await locks.TryAcquireAsync($"orders/{id}", TimeSpan.FromSeconds(2), aborted);
            if (handle is null) return Results.Conflict("this order is being worked on; try again");
            return await orders.SubmitAsync(id, handle.FencingToken, handle.Lost)
                ? Results.Created($"/orders/{id}", "submitted")
                : Results.Ok("submitted before");
        }
        catch (Exception e) when (e is HoldfastUnavailableException or OperationCanceledException)
        {
            return Results.Problem("the lock is unavailable or was lost; try again", statusCode: StatusCodes.Status503ServiceUnavailable);
        }
    }
}
