// SPDX-License-Identifier: Apache-2.0

using System.Runtime.CompilerServices;

namespace Holdfast.Runtime;

/// <summary>
/// Finds out which async method awaits a task. The runtime has no public way, so this reads a private field as debuggers
/// do. It only chooses between two errors, and answers no if it meets anything unknown.
/// </summary>
internal static class AwaitChain
{
    private const int MaxDepth = 1000;

    /// <summary>Whether only plain awaits lie between the tasks: no <c>WhenAll</c>, <c>Task.Run</c> or synchronization context.</summary>
    public static bool Leads(Task? from, Task? to)
    {
        for (var depth = 0; from is not null && depth < MaxDepth; depth++, from = Awaiter(from))
        {
            if (from == to) return true;
        }
        return false;
    }

    private static Task? Awaiter(Task task)
    {
        try
        {
            return Continuation(task) is Task next && next.GetType().Name.Contains("AsyncStateMachineBox", StringComparison.Ordinal) ? next : null;
        }
        catch (MissingFieldException)
        {
            return null;
        }
    }

    [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "m_continuationObject")]
    private static extern ref object? Continuation(Task task);
}
