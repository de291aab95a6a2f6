// SPDX-License-Identifier: Apache-2.0

using Holdfast.Runtime;
using Holdfast.Sessions;
using Holdfast.Wire;

namespace Holdfast.Locking;

/// <summary>
/// A scoped block or a loan that encloses the running code. It flows into awaited calls and parallel children alike, so
/// being inside a block gives no right to enter.
/// </summary>
internal sealed class Scope(SessionPool pool, Session session, Claim claim, Loan? loan)
{
    private static readonly AsyncLocal<Scope?> Innermost = new();

    private readonly SessionPool _pool = pool;
    private readonly Session _session = session;
    private readonly Claim _claim = claim;
    private readonly Loan? _loan = loan;
    private Scope? _outer;

    /// <summary>Encloses the rest of the calling async method.</summary>
    public void Enter()
    {
        // Work that restarts itself from inside its block would otherwise grow the chain without end.
        for (_outer = Innermost.Value; _outer is { _claim.Released: true };) _outer = _outer._outer;
        Innermost.Value = this;
    }

    /// <summary>
    /// Relates a request to the enclosing locks, and throws if it would wait for one. Returns the claim whose owner it
    /// may use, or a loan that it has joined and must leave. For a re-entry it sets the request's owner.
    /// </summary>
    public static (Claim? Parent, Loan? Loan) Resolve(SessionPool pool, LockRequest request, bool sessionless = false)
    {
        if (Innermost.Value is not { } innermost || request.Limit > 0 || request.Options.Independent) return default;
        Claim? parent = null;
        var overlaps = false;
        lock (pool.Gate)
        {
            for (var scope = innermost; scope is not null; scope = scope._outer)
            {
                var held = scope._claim;
                if (scope._pool != pool || held.Released || held.Request.Limit > 0 || scope._loan is { Ended.IsCompleted: true }) continue;
                if (request.Keys.Any(held.Request.Keys.Contains))
                {
                    overlaps = true;
                    var joined = scope.Admit(request, sessionless);
                    if (request.Owner.Length > 0) return (null, joined);
                }
                if (scope._loan is null && held.Request.JoinsChain) parent ??= held;
            }
        }
        return (request.JoinsChain && !overlaps ? parent : null, null);
    }

    private Loan? Admit(LockRequest request, bool sessionless)
    {
        if (_session.Check(_claim) is { } loss) throw loss.ToException();
        if (request.Owner == _claim.Owner) return null;
        var held = _claim.Request;
        var canReenter = !sessionless && !request.IsElection && request.Owner.Length == 0 && request.Keys.All(held.Keys.Contains);
        var readers = request.Mode == Mode.Shared && _claim.Holds.All(hold => hold.Grant.Mode == Mode.Shared);
        if (!readers && !(canReenter && _loan is not null))
        {
            throw new SelfWaitException(
                $"This call would wait for \"{request.Keys.First(held.Keys.Contains)}\", which its own call chain holds. To enter again, pass "
                + "the handle and call Reenter(), or make the call inside handle.LendAsync() and ask for no further key with it. "
                + "For separate work that should wait, set LockOptions.Independent.");
        }
        // As another owner, a reader could queue behind a writer that waits for the enclosing lock.
        if (canReenter) request.Owner = _claim.Owner;
        return readers ? null : _loan!.Join();
    }
}

/// <summary>One call of <see cref="ILockHandle.LendAsync(Func{Task})"/>. It ends when the lender and all borrowers have left.</summary>
internal sealed class Loan(Lock gate, SemaphoreSlim turn, ILockHandle handle)
{
    private readonly TaskCompletionSource _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private int _members = 1;

    public Task Ended => _ended.Task;

    /// <summary>Requires the client's mutex.</summary>
    public Loan Join()
    {
        _members++;
        return this;
    }

    /// <summary>Returns whether the caller has the turn.</summary>
    public async Task<bool> TakeTurnAsync(TimeSpan deadline, CancellationToken cancellation)
    {
        using var either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, handle.Lost);
        try
        {
            return await turn.WaitAsync(Clock.TimeoutUntil(deadline), either.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            cancellation.ThrowIfCancellationRequested();
            ThrowIfLost();
            throw;
        }
    }

    public void ThrowIfLost() => handle.ThrowIfLost();

    public void Leave(bool hadTurn)
    {
        if (hadTurn) turn.Release();
        lock (gate)
        {
            if (--_members == 0) _ended.SetResult();
        }
    }
}

/// <summary>A borrower's turn, which lasts until its handle and those re-entered from it are released.</summary>
internal sealed class Turn(Loan loan)
{
    private int _handles = 1;

    public Turn Share()
    {
        Interlocked.Increment(ref _handles);
        return this;
    }

    public void Release()
    {
        if (Interlocked.Decrement(ref _handles) == 0) loan.Leave(hadTurn: true);
    }
}
