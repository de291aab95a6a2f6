// SPDX-License-Identifier: Apache-2.0

namespace OrderService;

/// <summary>A folder that all instances share. Each submission adds a file, so a double submission is visible.</summary>
internal sealed class FileOrders(string folder) : IOrders
{
    public async Task<bool> SubmitAsync(long id, long fencingToken, CancellationToken lockLost)
    {
        if (Directory.CreateDirectory(folder).EnumerateFiles($"order-{id}-*").Any()) return false;
        await Task.Delay(TimeSpan.FromMilliseconds(300), lockLost); // stands for a call to a payment provider
        await File.WriteAllTextAsync(Path.Combine(folder, $"order-{id}-{Guid.NewGuid():N}"), $"fencing token {fencingToken}\n", lockLost);
        return true;
    }
}
