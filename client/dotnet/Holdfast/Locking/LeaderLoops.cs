// SPDX-License-Identifier: Apache-2.0

using System.Collections.Concurrent;
using Holdfast.Runtime;
using Holdfast.Sessions;

namespace Holdfast.Locking;

/// <summary>A client's leader loops; see <see cref="IHoldfastClient.LeadAsync{T}"/>.</summary>
internal sealed class LeaderLoops(SessionPool pool, Acquirer acquirer)
{
    private readonly ConcurrentDictionary<string, Task> _working = new(); // by election

    public async Task<T> LeadAsync<T>(Func<LockRequest> candidacy, Func<ILockHandle, CancellationToken, Task<T>> work, CancellationToken cancellation)
    {
        ArgumentNullException.ThrowIfNull(work);
        for (; ; await Task.Delay(Clock.Backoff(0), cancellation).ConfigureAwait(false))
        {
            var term = await CampaignAsync(candidacy, cancellation).ConfigureAwait(false);
            using var stopping = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
            term.OnRelease = () => _ = stopping.CancelAsync(); // the work may resign
            await using var resignation = term.ConfigureAwait(false);
            var run = term.RunAsync((_, token) => RunAloneAsync(term, work, token), stopping.Token);
            await ((Task)run).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (term.IsHeld && !cancellation.IsCancellationRequested) return await run.ConfigureAwait(false);
            if (run.Exception?.InnerException is { } error and not LockLostException)
            {
                pool.Log.Warn($"the work of the leader of \"{term.Key}\" failed after its term", error);
            }
            pool.ThrowIfClosed();
        }
    }

    private async Task<LockHandle> CampaignAsync(Func<LockRequest> candidacy, CancellationToken cancellation)
    {
        for (var failures = 0; ; await Task.Delay(4 * Clock.Backoff(failures++), cancellation).ConfigureAwait(false))
        {
            var request = candidacy();
            try
            {
                return (LockHandle)await acquirer.AcquireAsync(request, cancellation).ConfigureAwait(false);
            }
            catch (HoldfastException e) when (e is not (SelfWaitException or LockLostException or UnauthenticatedException or PermissionDeniedException))
            {
                if (failures == 0) pool.Log.Warn($"the campaign for \"{request.Keys[0]}\" failed, retrying: {e.Message}");
            }
        }
    }

    /// <summary>First waits for the work of a deposed leader in another loop of this client.</summary>
    private async Task<T> RunAloneAsync<T>(LockHandle term, Func<ILockHandle, CancellationToken, Task<T>> work, CancellationToken cancellation)
    {
        var ended = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        while (_working.GetOrAdd(term.Key, ended.Task) is var earlier && earlier != ended.Task)
        {
            await earlier.WaitAsync(cancellation).ConfigureAwait(false);
        }
        try
        {
            term.ThrowIfLost();
            return await work(term, cancellation).ConfigureAwait(false);
        }
        finally
        {
            _working.TryRemove(term.Key, out _);
            ended.SetResult();
        }
    }
}
