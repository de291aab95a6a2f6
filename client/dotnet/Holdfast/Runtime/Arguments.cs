// SPDX-License-Identifier: Apache-2.0

using System.Buffers;
using System.Runtime.CompilerServices;
using System.Text.Unicode;

namespace Holdfast.Runtime;

/// <summary>Checks of the caller's arguments. They never quote a text, which may be a secret.</summary>
internal static class Arguments
{
    public static readonly TimeSpan MinLease = TimeSpan.FromMilliseconds(100);

    public static string Key(string key)
    {
        ArgumentException.ThrowIfNullOrEmpty(key);
        if (key.AsSpan().ContainsAnyInRange('\0', '\x1f')) throw new ArgumentException("A key must have no control characters.", nameof(key));
        return Text(key, 512);
    }

    public static string Text(string? text, int maxBytes, [CallerArgumentExpression(nameof(text))] string name = "")
    {
        if (string.IsNullOrEmpty(text)) return "";
        return Utf8.FromUtf16(text, stackalloc byte[maxBytes], out _, out _, replaceInvalidSequences: false) switch
        {
            OperationStatus.Done => text,
            OperationStatus.DestinationTooSmall => throw new ArgumentException($"The text must have at most {maxBytes} bytes of UTF-8.", name),
            _ => throw new ArgumentException("The text has a lone surrogate, which is not valid Unicode.", name),
        };
    }

    public static TimeSpan? Range(TimeSpan? value, TimeSpan least, TimeSpan most, [CallerArgumentExpression(nameof(value))] string name = "") =>
        value < least || value > most
            ? throw new ArgumentOutOfRangeException(name, value, $"It must be at least {least}{(most < Clock.Never ? $" and at most {most}" : "")}.")
            : value;

    /// <summary>Accepts the spellings of "no limit", and returns the protocol's, which is zero.</summary>
    public static TimeSpan? Limit(TimeSpan? value, TimeSpan least, TimeSpan most, [CallerArgumentExpression(nameof(value))] string name = "") =>
        value == TimeSpan.Zero || IsEndless(value) ? TimeSpan.Zero : Range(value, least, most, name);

    public static TimeSpan Wait(TimeSpan? timeout) =>
        IsEndless(timeout) ? Clock.Never : Range(timeout, TimeSpan.Zero, Clock.Never) ?? Clock.Never;

    private static bool IsEndless(TimeSpan? value) => value == Timeout.InfiniteTimeSpan || value >= Clock.Never;
}
