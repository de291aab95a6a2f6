// SPDX-License-Identifier: Apache-2.0

using Holdfast.Runtime;
using Holdfast.Wire;

namespace Holdfast.Sessions;

/// <summary>A command that awaits its reply. It can be finished for its caller before that.</summary>
internal abstract class Call
{
    private readonly TaskCompletionSource _done = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public string CommandId = "";
    public ulong RequestId; // 0 while it is queued
    public TimeSpan Sent;
    public TimeSpan Begun; // on the session's ActiveClock
    public bool Repeated; // it was sent on an earlier stream
    public int Reissues;
    public Action? OnFinish;

    public Task Done => _done.Task;
    public bool Finished => Done.IsCompleted;
    public Error? Error { get; private set; }

    public void Finish(Error? error = null)
    {
        if (Finished) return;
        Error = error;
        OnFinish?.Invoke();
        _done.SetResult();
    }

    public abstract SessionCommand Command(TimeSpan now);
}

internal sealed class AcquireCall(LockRequest request, TimeSpan wait, TimeSpan outageLimit) : Call
{
    /// <summary>Other work holds the key under the parent's owner. Ask again as a new owner.</summary>
    public static readonly Error OwnerHoldsKey = new();

    private readonly TimeSpan _created = Clock.Now;

    public readonly LockRequest Request = request;
    public readonly TimeSpan Wait = wait;
    public readonly TimeSpan OutageLimit = outageLimit; // how long it waits for a resume
    public string Owner = request.Owner;
    public string NewOwner = ""; // used if Owner is empty
    public bool NewOwnerSent; // by this call or an earlier attempt
    public Claim? Parent;
    public Claim? Claim;
    public LockBusyException? Busy;

    // An abandoned acquire is sent only to fetch a grant whose reply was lost, and to undo it.
    public override SessionCommand Command(TimeSpan now)
    {
        var command = Request.Command(
            CommandId, Owner.Length > 0 ? Owner : NewOwner, Finished ? TimeSpan.Zero : Clock.Max(_created + Wait - now, TimeSpan.Zero),
            Repeated ? Clock.Min(now - _created, LockRequest.MaxWait) : null);
        if (Owner.Length == 0 && command.Acquire is { } single) (single.NewOwner, NewOwnerSent) = (!NewOwnerSent, true);
        return command;
    }
}

internal enum HoldAction { Release, Acknowledge, Feed }

internal sealed class HoldCall(HoldAction action, Hold hold) : Call
{
    public readonly HoldAction Action = action;
    public readonly Hold Hold = hold;
    public readonly bool Undo = !hold.Used;

    /// <summary>The caller has stopped waiting, and the stream or a resume will deliver it.</summary>
    public bool Deferred;

    public Exception? Failure => Error is { HoldIsGone: true } ? Hold.Loss!.ToException() : Error?.ToException();

    public override SessionCommand Command(TimeSpan now) => (Action, Hold.Grant) switch
    {
        (HoldAction.Acknowledge, var grant) => new() { LostAck = new() { HoldId = grant.HoldId } },
        (HoldAction.Feed, var grant) => new() { Feed = new() { HoldId = grant.HoldId } },
        (_, var grant) => new()
        {
            Release = new()
            {
                Namespace = grant.Namespace,
                Key = grant.Key,
                Owner = grant.Owner,
                HoldId = grant.HoldId,
                CommandId = CommandId,
                Nested = Hold.Claims.Count > 0,
                Undo = Undo,
            },
        },
    };
}
