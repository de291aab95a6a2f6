// SPDX-License-Identifier: Apache-2.0

using Holdfast.Runtime;

namespace Holdfast.Locking;

/// <summary>Admits one borrower of a key at a time.</summary>
internal sealed class Place(string key) : SemaphoreSlim(1)
{
    public string Key => key;

    /// <summary>In the order in which a multi-key borrower takes them.</summary>
    public static Place[] For(string[] keys) => [.. keys.Order(StringComparer.Ordinal).Select(each => new Place(each))];
}

/// <summary>One call of <see cref="ILockHandle.LendAsync(Func{Task})"/>. It ends when the lender and all borrowers have left.</summary>
internal sealed class Loan(Lock gate, Place[] places, ILockHandle handle)
{
    private readonly TaskCompletionSource _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private int _members = 1;

    public Task Ended => _ended.Task;

    public Place[] PlacesOf(string[] keys) => Array.FindAll(places, place => keys.Contains(place.Key));

    /// <summary>Requires the client's mutex.</summary>
    public Turn Join(Place[] wanted)
    {
        _members++;
        return new Turn(wanted, handle, Leave);
    }

    public void Leave()
    {
        lock (gate)
        {
            if (--_members == 0) _ended.SetResult();
        }
    }
}

/// <summary>A borrower's turn, which lasts until its handle and those re-entered from it are released.</summary>
internal sealed class Turn(Place[] places, ILockHandle lender, Action leave)
{
    private int _taken;
    private int _handles = 1;

    public bool Has(Place place) => places.Contains(place);

    /// <summary>Returns whether the turn has come, and throws if the lock is lost. The caller must release it in any case.</summary>
    public async Task<bool> WaitAsync(TimeSpan deadline, CancellationToken cancellation)
    {
        using var either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, lender.Lost);
        try
        {
            while (_taken < places.Length && await places[_taken].WaitAsync(Clock.TimeoutUntil(deadline), either.Token).ConfigureAwait(false)) _taken++;
        }
        catch (OperationCanceledException)
        {
            cancellation.ThrowIfCancellationRequested();
        }
        lender.ThrowIfLost();
        return _taken == places.Length;
    }

    /// <summary>Explains a wait that timed out.</summary>
    public LockBusyException Busy() => new(places[_taken].Key, $"The lock \"{places[_taken].Key}\" is held by another call inside LendAsync.");

    public Turn Share()
    {
        Interlocked.Increment(ref _handles);
        return this;
    }

    public void Release()
    {
        if (Interlocked.Decrement(ref _handles) > 0) return;
        while (_taken > 0) places[--_taken].Release();
        leave();
    }
}
