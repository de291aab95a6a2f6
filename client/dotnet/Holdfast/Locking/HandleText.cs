// SPDX-License-Identifier: Apache-2.0

using System.Buffers.Text;
using System.Text;
using Holdfast.Wire;

namespace Holdfast.Locking;

/// <summary>The text of a sessionless lock that all libraries share. No error quotes it, because it contains the owner.</summary>
internal static class HandleText
{
    private const string Version = "hf1";
    private const int MaxLength = 2048;

    public static string Format(Grant grant) =>
        $"{Version}.{grant.FencingToken}.{Encode(grant.Namespace)}.{Encode(grant.Key)}.{Encode(grant.Owner)}.{Encode(grant.HoldId)}";

    public static Grant Parse(string serialized)
    {
        ArgumentNullException.ThrowIfNull(serialized);
        var fields = serialized.Split('.', 7);
        if (fields is [['h', 'f', _, ..] and not Version, _, ..] && fields[0][2..].All(char.IsAsciiDigit))
        {
            throw new ArgumentException("The serialized lock needs a newer version of this library.", nameof(serialized));
        }
        if (serialized.Length <= MaxLength && fields.Length == 6 && long.TryParse(fields[1], out var token) && token is > 0 and < 1L << 53
            && Decode(fields[2], 64) is { } space && Decode(fields[3], 512) is { } key
            && Decode(fields[4], 256) is { } owner && Decode(fields[5], 64) is { } holdId)
        {
            var grant = new Grant { FencingToken = token, Namespace = space, Key = key, Owner = owner, HoldId = holdId };
            if (Format(grant) == serialized) return grant; // rejects invalid UTF-8 and every other spelling of the same values
        }
        throw new ArgumentException("The text is not a serialized lock.", nameof(serialized));
    }

    private static string Encode(string field) => Base64Url.EncodeToString(Encoding.UTF8.GetBytes(field));

    private static string? Decode(string field, int maxBytes)
    {
        var bytes = new byte[maxBytes];
        var padded = field.Replace('-', '+').Replace('_', '/').PadRight((field.Length + 3) / 4 * 4, '=');
        return Convert.TryFromBase64String(padded, bytes, out var count) && count > 0 ? Encoding.UTF8.GetString(bytes, 0, count) : null;
    }
}
