// SPDX-License-Identifier: Apache-2.0

using Holdfast.Runtime;
using Holdfast.Sessions;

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
    // How long an acquire without a timeout waits for a borrower of its own call chain.
    private static readonly TimeSpan SelfWaitLimit = TimeSpan.FromSeconds(5);
    private static readonly AsyncLocal<Turn?> Latest = new();

    private readonly Turn? _earlier = Unreleased(Latest.Value); // of the same call chain
    private volatile int _taken;
    private volatile int _handles = 1;

    public bool Has(Place place) => places.Contains(place);

    /// <summary>Tells the later acquires of the application's method, and of its callees, of this turn. No async method may lie in between.</summary>
    public void Remember() => Latest.Value = this;

    /// <summary>Returns whether the turn has come, and throws if the lock is lost. The caller must release it in any case.</summary>
    public async Task<bool> WaitAsync(LockRequest request, CancellationToken cancellation)
    {
        // A nested call and a parallel child look alike. Only the child's wait can end, so this one waits before it throws.
        var own = request.Wait > TimeSpan.Zero ? OwnBorrower() : null;
        var deadline = own is not null && request.Wait == Clock.Never ? Clock.Now + SelfWaitLimit : request.Deadline;
        using var either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, lender.Lost);
        try
        {
            while (_taken < places.Length)
            {
                if (await places[_taken].WaitAsync(Clock.TimeoutUntil(deadline), either.Token).ConfigureAwait(false)) _taken++;
                else if (own is { _handles: > 0 }) throw SelfWait(places[_taken]);
                else if (deadline == request.Deadline) break;
                else deadline = request.Deadline;
            }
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

    private static Turn? Unreleased(Turn? turn)
    {
        while (turn is { _handles: 0 }) turn = turn._earlier;
        return turn;
    }

    private static SelfWaitException SelfWait(Place place) => new(
        $"This call waits for \"{place.Key}\", which its own call chain has borrowed. To enter again, call Reenter() on the borrower's "
        + "handle, or make the call inside that handle's LendAsync(). For parallel work that should wait, give a longer timeout.");

    private Turn? OwnBorrower()
    {
        var turn = _earlier;
        while (turn is not null && !Array.Exists(places, turn.Holds)) turn = turn._earlier;
        return turn;
    }

    private bool Holds(Place place) => Array.IndexOf(places, place, 0, _taken) >= 0;
}
