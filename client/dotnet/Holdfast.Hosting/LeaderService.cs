// SPDX-License-Identifier: Apache-2.0

using Microsoft.Extensions.Hosting;

namespace Holdfast.Hosting;

/// <summary>A background service that runs on one instance at a time: the leader of <paramref name="election"/>.</summary>
/// <param name="client">The host's client.</param>
/// <param name="election">The key that all instances campaign for.</param>
public abstract class LeaderService(IHoldfastClient client, string election) : BackgroundService
{
    private volatile ILockHandle? _term;

    /// <summary>Whether this instance leads now.</summary>
    public bool IsLeader => _term is { IsHeld: true };

    /// <summary>What observers see while this instance leads. The default is its host name and process id.</summary>
    protected virtual string Value => $"{Environment.MachineName}:{Environment.ProcessId}";

    /// <summary>The options of each term, such as its lease.</summary>
    protected virtual LockOptions? Options => null;

    /// <summary>
    /// Does the work of one term. After a loss it is called again if this instance is re-elected, never twice at once. If it
    /// returns or throws during its term, the service resigns and ends as any background service does.
    /// </summary>
    /// <param name="term">The leadership, with its fencing token.</param>
    /// <param name="cancellationToken">Cancelled when the term is lost or the host stops.</param>
    protected abstract Task LeadAsync(ILockHandle term, CancellationToken cancellationToken);

    /// <inheritdoc/>
    protected sealed override Task ExecuteAsync(CancellationToken stoppingToken) =>
        client.LeadAsync(election, Value, (term, token) => LeadAsync(_term = term, token), Options, stoppingToken);
}
