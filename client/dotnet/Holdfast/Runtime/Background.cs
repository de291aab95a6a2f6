// SPDX-License-Identifier: Apache-2.0

namespace Holdfast.Runtime;

internal static class Background
{
    /// <summary>Starts work that outlives its caller, without the caller's async-local values and activity.</summary>
    public static Task Run(Func<Task> work)
    {
        using (ExecutionContext.SuppressFlow()) return Task.Run(work);
    }
}
