// SPDX-License-Identifier: Apache-2.0

using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace Holdfast.Hosting;

internal sealed class HoldfastHealthCheck(IHoldfastClient client) : IHealthCheck
{
    private readonly Lock _gate = new();
    private Task<string?>? _probe;

    public async Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        // The probe outlives a check that times out, so that it can move on from a silent daemon to the next.
        Task<string?> probe;
        lock (_gate) probe = _probe = _probe is { IsCompleted: false } ? _probe : FindProblemAsync();
        return await probe.WaitAsync(cancellationToken).ConfigureAwait(false) is { } problem
            ? new HealthCheckResult(context.Registration.FailureStatus, problem)
            : HealthCheckResult.Healthy();
    }

    private async Task<string?> FindProblemAsync()
    {
        try
        {
            await client.CheckHealthAsync().ConfigureAwait(false);
            return null;
        }
        catch (Exception e) when (e is HoldfastException or ObjectDisposedException)
        {
            return e.Message;
        }
    }
}
