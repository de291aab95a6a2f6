// SPDX-License-Identifier: Apache-2.0

namespace Holdfast;

/// <summary>How a key is held or wanted.</summary>
public enum LockMode
{
    /// <summary>The daemon did not say.</summary>
    Unknown = 0,
    /// <summary>A mutex or write lock.</summary>
    Exclusive = 1,
    /// <summary>A read lock.</summary>
    Shared = 2,
    /// <summary>A permit of a semaphore.</summary>
    Permit = 3,
}

/// <summary>An election's leader: the value that it campaigned with, and the token that identifies its term.</summary>
public sealed record Leader(string Value, long FencingToken);

/// <summary>The program behind a hold or a wait, as it describes itself. An unknown process id is 0.</summary>
public sealed record LockClient(string Name, string Host, int ProcessId);

/// <summary>A holder of a key. What the daemon does not know is null.</summary>
public sealed record LockHolder(string Note, long FencingToken, LockMode Mode, TimeSpan? HeldFor, TimeSpan? ExpiresIn, LockClient? Client);

/// <summary>An entry of a key's wait queue. What the daemon does not know is null.</summary>
public sealed record LockWaiter(string Note, LockMode Mode, TimeSpan? WaitingFor, LockClient? Client);

/// <summary>A snapshot of a key.</summary>
/// <param name="IsLocked">It has a holder, or a minimum hold or release delay keeps it.</param>
/// <param name="Holders">At most 1,000.</param>
/// <param name="HolderCount">Includes those that are not listed.</param>
/// <param name="Waiters">At most 100, the next first.</param>
/// <param name="WaiterCount">Includes those that are not listed.</param>
public sealed record LockState(bool IsLocked, IReadOnlyList<LockHolder> Holders, int HolderCount, IReadOnlyList<LockWaiter> Waiters, int WaiterCount)
{
    internal static LockState From(Wire.KeyState state) => new(
        !state.Free,
        state.Holders.ConvertAll(h => new LockHolder(h.Note, h.FencingToken, (LockMode)h.Mode, h.HeldFor, h.ExpiresIn, From(h.Client))),
        Math.Max((int)state.HolderCount, state.Holders.Count),
        state.Waiters.ConvertAll(w => new LockWaiter(w.Note, (LockMode)w.Mode, w.WaitingFor, From(w.Client))),
        Math.Max((int)state.QueueLength, state.Waiters.Count));

    private static LockClient? From(Wire.ClientInfo? client) => client is null ? null : new(client.Name, client.Host, (int)client.Pid);
}
