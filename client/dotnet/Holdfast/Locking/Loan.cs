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

    /// <summary>The lender's work, once it has returned its task.</summary>
    public Task? Work { get; set; }

    public Place[] PlacesOf(string[] keys) => Array.FindAll(places, place => keys.Contains(place.Key));

    /// <summary>Requires the client's mutex.</summary>
    public Turn Join(Place[] wanted)
    {
        _members++;
        return new Turn(wanted, handle, this);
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
internal sealed class Turn(Place[] places, ILockHandle lender, Loan loan)
{
    private const string WaysOut = "To enter again, call Reenter() on the borrower's handle, or make the call inside that handle's LendAsync().";
    private static readonly TimeSpan WarnAfter = TimeSpan.FromSeconds(5);
    private static readonly AsyncLocal<Turn?> Latest = new();

    private readonly Turn? _earlier = Unreleased(Latest.Value); // of the same call chain
    private volatile Task? _acquire;
    private volatile int _taken;
    private volatile int _handles = 1;

    public bool Has(Place place) => places.Contains(place);

    /// <summary>Tells the later acquires of the application's method, and of its callees, of this turn. No async method may lie in between.</summary>
    public void Remember(Task acquire) => (_acquire, Latest.Value) = (acquire, this);

    /// <summary>Returns whether the turn has come, and throws if the lock is lost. The caller must release it in any case.</summary>
    public async Task<bool> WaitAsync(TimeSpan deadline, Warnings log, CancellationToken cancellation)
    {
        // A borrower of this call chain may have passed its handle to parallel work, so nothing proves that the wait cannot end.
        var warnAt = _earlier is null ? Clock.Never : Clock.Now + WarnAfter;
        using var either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, lender.Lost);
        try
        {
            while (_taken < places.Length)
            {
                if (await places[_taken].WaitAsync(Clock.TimeoutUntil(Clock.Min(deadline, warnAt)), either.Token).ConfigureAwait(false))
                {
                    _taken++;
                    continue;
                }
                if (deadline <= warnAt) break;
                warnAt = Clock.Never;
                if (WaitsForOwnChain()) log.PossibleSelfWait(places[_taken].Key, WaysOut);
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

    /// <summary>After a timeout: throws if this call chain has borrowed the key, and the loan's work was awaiting nothing but this acquire.</summary>
    public void ThrowIfSelfWait()
    {
        if (!WaitsForOwnChain() || !AwaitChain.Leads(from: _acquire, to: loan.Work)) return;
        throw new SelfWaitException($"This call waited for \"{places[_taken].Key}\", which its own call chain has borrowed. {WaysOut}");
    }

    public Turn Share()
    {
        Interlocked.Increment(ref _handles);
        return this;
    }

    public void Release()
    {
        if (Interlocked.Decrement(ref _handles) > 0) return;
        while (_taken > 0) places[--_taken].Release();
        loan.Leave();
    }

    private static Turn? Unreleased(Turn? turn)
    {
        while (turn is { _handles: 0 }) turn = turn._earlier;
        return turn;
    }

    private bool WaitsForOwnChain()
    {
        var turn = _earlier;
        while (turn is not null && !turn.Holds(places[_taken])) turn = turn._earlier;
        return turn is not null;
    }

    private bool Holds(Place place) => Array.IndexOf(places, place, 0, _taken) >= 0;
}
