// SPDX-License-Identifier: Apache-2.0

using System.Diagnostics;
using Holdfast.Runtime;
using Holdfast.Transport;
using Holdfast.Wire;

namespace Holdfast.Sessions;

/// <summary>A validated acquire. Its wait counts from its creation.</summary>
internal sealed class LockRequest
{
    /// <summary>The longest wait that the daemon accepts. A longer one is split.</summary>
    public static readonly TimeSpan MaxWait = TimeSpan.FromHours(24);

    private static readonly LockOptions Defaults = new();
    private readonly string _namespace;
    private readonly string _traceparent = Activity.Current is { IdFormat: ActivityIdFormat.W3C, Id: { } id } ? id : "";

    public LockRequest(Settings settings, string[] keys, TimeSpan? timeout, LockOptions? options, int permits = 0)
    {
        options ??= Defaults;
        if (keys.Length is 0 or > 16 || (keys.Length > 1 && keys.Distinct().Count() < keys.Length))
        {
            throw new ArgumentException("A lock needs 1 to 16 different keys.", nameof(keys));
        }
        foreach (var key in keys) Arguments.Key(key);
        if (permits > 0 && (options.Shared || options.Owner is not null))
        {
            throw new ArgumentException("Each permit of a semaphore has a new owner: remove Shared and Owner.", nameof(options));
        }
        if (options.Owner is "") throw new ArgumentException("Owner is empty. Leave it null for a new owner.", nameof(options));
        Lease = Arguments.Range(options.Lease, Arguments.MinLease, Clock.Never) ?? settings.Lease;
        Arguments.Range(options.MinHold, TimeSpan.Zero, MaxWait);
        Arguments.Range(options.HeartbeatTimeout, Arguments.MinLease, Clock.Never);
        MaxHold = Arguments.Limit(options.MaxHold, TimeSpan.Zero, Clock.Never) ?? settings.MaxHold;
        (Owner, Note) = (Arguments.Text(options.Owner, 256), Arguments.Text(options.Note, 1024));
        (_namespace, Keys, Wait, Options, Limit) = (settings.Namespace, keys, Arguments.Wait(timeout), options, (uint)permits);
    }

    public string[] Keys { get; }
    public LockOptions Options { get; }
    public uint Limit { get; }
    public string Note { get; }
    public TimeSpan? Lease { get; }
    public TimeSpan? MaxHold { get; }
    public TimeSpan Wait { get; }
    public TimeSpan Start { get; } = Clock.Now;
    public TimeSpan Deadline => Start + Wait;
    public Mode Mode => Limit > 0 ? Mode.Permit : Options.Shared ? Mode.Shared : Mode.Exclusive;
    public bool IsElection { get; init; }

    /// <summary>An outage fails it after the connect timeout, so that a leader loop can log the outage.</summary>
    public bool CallerRetries { get; init; }

    /// <summary>The owner to re-enter as, or empty.</summary>
    public string Owner { get; set; }

    /// <summary>Whether it may use an enclosing lock's owner and pass on its own, by which the daemon finds deadlocks.</summary>
    public bool JoinsChain => Owner.Length == 0 && Limit == 0 && !IsElection && !Options.Independent;

    private Ordering Ordering => Options.Fifo switch { true => Ordering.Fifo, false => Ordering.Barging, null => Ordering.Unspecified };

    public SessionCommand Command(string commandId, string owner, TimeSpan wait, TimeSpan? waitedBefore) => Keys.Length == 1
        ? new() { Acquire = Single(commandId, owner, wait, waitedBefore) }
        : new() { AcquireAll = Multiple(commandId, owner, wait) };

    public AcquireRequest Single(string commandId, string owner, TimeSpan wait, TimeSpan? waitedBefore = null) =>
        Fill(new AcquireRequest { Key = Keys[0], Mode = Mode, Limit = Limit, WaitedBefore = waitedBefore }, commandId, owner, wait);

    /// <summary>Warns if the default max hold cuts the lease short, and returns when to warn that it is near.</summary>
    public TimeSpan CheckMaxHold(Warnings log, TimeSpan? defaultMaxHold, TimeSpan maxHoldEnd)
    {
        if (MaxHold is not null || defaultMaxHold is not { Ticks: > 0 } limit) return Clock.Never;
        if (Lease > limit) log.LeaseAboveMaxHold(Keys[0]);
        return maxHoldEnd - limit / 5;
    }

    public static LockBusyException Busy(string key, NotAcquiredReason reason, List<Holder> holders)
    {
        if (reason == NotAcquiredReason.Deadlock) return new DeadlockException(key);
        if (holders is not [var holder, ..]) return new LockBusyException(key);
        var message = $"The lock \"{key}\" is held by \"{(holder.Note.Length > 0 ? holder.Note : holder.OwnerFingerprint)}\"";
        if (holder.Client is { Host.Length: > 0 } client)
        {
            message += $", client \"{client.Name}\" on {client.Host}{(client.Pid > 0 ? $", pid {client.Pid}" : "")}"
                + $", identity {client.Principal}, daemon {client.DaemonId}";
        }
        return new LockBusyException(key, message + ".");
    }

    private AcquireAllRequest Multiple(string commandId, string owner, TimeSpan wait) =>
        Fill(new AcquireAllRequest { Keys = [.. Keys.Select(key => new KeyAndMode { Key = key, Mode = Mode })] }, commandId, owner, wait);

    private T Fill<T>(T message, string commandId, string owner, TimeSpan wait) where T : IAcquireMessage
    {
        message.Namespace = _namespace;
        message.Owner = owner;
        message.CommandId = commandId;
        message.Wait = wait;
        message.Lease = Lease;
        message.MaxHold = MaxHold;
        message.MinHold = Options.MinHold;
        message.Feed = Options.HeartbeatTimeout;
        message.Ordering = Ordering;
        message.Note = Note;
        message.Traceparent = _traceparent;
        return message;
    }
}
