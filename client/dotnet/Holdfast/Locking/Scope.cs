// SPDX-License-Identifier: Apache-2.0

using Holdfast.Sessions;
using Holdfast.Wire;

namespace Holdfast.Locking;

/// <summary>
/// A scoped block or a loan that encloses the running code. It flows into awaited calls and parallel children alike, so
/// being inside a block gives no right to enter.
/// </summary>
internal sealed class Scope(SessionPool pool, Session session, Claim claim, Turn? turn, Loan? loan)
{
    private static readonly AsyncLocal<Scope?> Innermost = new();

    private readonly SessionPool _pool = pool;
    private readonly Session _session = session;
    private readonly Claim _claim = claim;
    private readonly Turn? _turn = turn; // if the lock is borrowed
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
    /// may use, or a turn in a loan, which it must release. For a re-entry it sets the request's owner.
    /// </summary>
    public static (Claim? Parent, Turn? Turn) Resolve(SessionPool pool, LockRequest request, bool sessionless = false)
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

    private Turn? Admit(LockRequest request, bool sessionless)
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
        return readers ? null : Borrow(_loan!, request.Keys);
    }

    private Turn Borrow(Loan from, string[] keys)
    {
        var places = from.PlacesOf(keys);
        for (var scope = _outer; scope is not null; scope = scope._outer)
        {
            if (scope is not { _claim.Released: false, _turn: { } own } || Array.Find(places, own.Has) is not { } taken) continue;
            throw new SelfWaitException(
                $"This call would wait for \"{taken.Key}\", which its own call chain has borrowed. "
                + "Call Reenter() or LendAsync() on the borrower's handle, not on the lender's.");
        }
        return from.Join(places);
    }
}
