// SPDX-License-Identifier: Apache-2.0

using System.Diagnostics;
using System.Runtime.InteropServices;

namespace Holdfast.Runtime;

/// <summary>A monotonic clock that counts suspend, which <see cref="Stopwatch"/> does only on Windows.</summary>
internal static class Clock
{
    /// <summary>An absent limit, small enough to add to.</summary>
    public static readonly TimeSpan Never = TimeSpan.FromDays(1_000_000);

    private const int LinuxBootTime = 7, MacMonotonic = 6;

    public static TimeSpan Now
    {
        get
        {
            if (!OperatingSystem.IsLinux() && !OperatingSystem.IsMacOS()) return Stopwatch.GetElapsedTime(0);
            if (GetTime(OperatingSystem.IsLinux() ? LinuxBootTime : MacMonotonic, out var time) != 0)
            {
                throw new PlatformNotSupportedException("clock_gettime failed");
            }
            return new TimeSpan(time.Seconds * TimeSpan.TicksPerSecond + time.Nanos / TimeSpan.NanosecondsPerTick);
        }
    }

    public static TimeSpan Min(TimeSpan a, TimeSpan b) => a < b ? a : b;

    public static TimeSpan Max(TimeSpan a, TimeSpan b) => a > b ? a : b;

    public static TimeSpan Remaining(TimeSpan deadline) => Max(deadline - Now, TimeSpan.Zero);

    /// <summary>The time to the deadline as a timer accepts it.</summary>
    public static TimeSpan TimeoutUntil(TimeSpan deadline) =>
        Remaining(deadline) is { TotalMilliseconds: < int.MaxValue } left ? left : Timeout.InfiniteTimeSpan;

    /// <summary>A pause with jitter, from 25 ms up to 400 ms.</summary>
    public static TimeSpan Backoff(int failures) =>
        TimeSpan.FromMilliseconds((25 << Math.Clamp(failures, 0, 3)) * (1 + Random.Shared.NextDouble()));

    [DllImport("libc", EntryPoint = "clock_gettime")]
    private static extern int GetTime(int clock, out Timespec time);

    private readonly record struct Timespec(nint Seconds, nint Nanos);
}
