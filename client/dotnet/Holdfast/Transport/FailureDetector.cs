// SPDX-License-Identifier: Apache-2.0

using Holdfast.Runtime;
using Holdfast.Wire;

namespace Holdfast.Transport;

/// <summary>Probes a connection without a session, to which a daemon that is frozen or has lost its store looks like a busy key or a quiet watch.</summary>
internal sealed class FailureDetector(Dialer dialer, Connection connection, Func<bool> inUse)
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(2), ProbeTimeout = TimeSpan.FromSeconds(3);

    /// <summary>Completes when the daemon is silent, or cannot serve while another one can. The dialer then prefers that one.</summary>
    public async Task WaitForFailureAsync(CancellationToken cancellation)
    {
        do
        {
            await Task.Delay(Interval, cancellation).ConfigureAwait(false);
        }
        while (!inUse() || !(await IsSilentAsync(cancellation).ConfigureAwait(false) || await FindSuccessorAsync(cancellation).ConfigureAwait(false)));
        cancellation.ThrowIfCancellationRequested();
    }

    /// <summary>Returns whether the daemon of this turn serves. The dialer then prefers it.</summary>
    public static async Task<bool> PreferIfServingAsync(Dialer dialer, int turn, CancellationToken cancellation)
    {
        if (await ServesAsync(token => HealthAtAsync(dialer, turn, token), dialer.AttemptTimeout, cancellation).ConfigureAwait(false) != true) return false;
        dialer.Prefer(turn);
        return true;
    }

    private static async Task<ServingStatus> HealthAsync(Connection daemon, CancellationToken cancellation) =>
        (await daemon.CallAsync<HealthCheckResponse>(Connection.HealthCheck, Connection.HealthRequest, cancellation).ConfigureAwait(false)).Status;

    private async Task<bool> IsSilentAsync(CancellationToken cancellation)
    {
        using var limit = new ActiveTimeout(ProbeTimeout, default, cancellation);
        Task probe = connection.CallAsync<WhoAmIRequest>(Connection.LockService + "WhoAmI", new WhoAmIRequest(), limit.Token);
        await probe.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (probe.IsCompletedSuccessfully) dialer.Reached = true;
        return probe.IsCanceled;
    }

    // If no daemon serves, as in a grace period, a waiter keeps its queue entry where it is.
    private async Task<bool> FindSuccessorAsync(CancellationToken cancellation)
    {
        if (dialer.Round == 1 || await ServesAsync(token => HealthAsync(connection, token), ProbeTimeout, cancellation).ConfigureAwait(false) != false) return false;
        for (var turn = connection.Turn + 1; turn < connection.Turn + dialer.Round; turn++)
        {
            if (await PreferIfServingAsync(dialer, turn, cancellation).ConfigureAwait(false)) return true;
        }
        return false;
    }

    private static async Task<ServingStatus> HealthAtAsync(Dialer dialer, int turn, CancellationToken cancellation)
    {
        using var other = await dialer.ConnectAsync(turn, cancellation).ConfigureAwait(false);
        return await HealthAsync(other, cancellation).ConfigureAwait(false);
    }

    /// <summary>Returns null if the check fails.</summary>
    private static async Task<bool?> ServesAsync(Func<CancellationToken, Task<ServingStatus>> ask, TimeSpan timeout, CancellationToken cancellation)
    {
        using var limit = new ActiveTimeout(timeout, default, cancellation);
        var check = ask(limit.Token);
        await ((Task)check).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return check.IsCompletedSuccessfully ? check.Result == ServingStatus.Serving : null;
    }
}
