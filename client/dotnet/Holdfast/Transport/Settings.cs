// SPDX-License-Identifier: Apache-2.0

using System.Globalization;
using System.Net;
using Holdfast.Runtime;

namespace Holdfast.Transport;

/// <summary>A configured address. For a Unix socket, the host is its path and the port is 0.</summary>
internal sealed record Address(string Text, string Host, int Port)
{
    public bool IsUnix => Port == 0;

    public bool IsLocal => IsUnix || Host == "localhost" || (IPAddress.TryParse(Host, out var ip) && IPAddress.IsLoopback(ip));

    public static Address Parse(string text)
    {
        var scheme = text.StartsWith("unix://", StringComparison.Ordinal) ? "unix://" : "unix:";
        if (text.StartsWith(scheme + "/", StringComparison.Ordinal) && text.Length > scheme.Length + 1) return new(text, text[scheme.Length..], 0);
        var colon = text.LastIndexOf(':');
        if (colon > 0 && ushort.TryParse(text.AsSpan(colon + 1), NumberStyles.None, null, out var port) && port > 0
            && Uri.CheckHostName(text[..colon]) != UriHostNameType.Unknown && Uri.TryCreate($"http://{text}", UriKind.Absolute, out _))
        {
            return new(text, text[..colon].Trim('[', ']'), port);
        }
        throw new ArgumentException($"The address \"{text}\" is neither HOST:PORT nor unix:///path.");
    }
}

/// <summary>A validated copy of a client's options, with the defaults from the environment.</summary>
internal sealed class Settings
{
    public static readonly TimeSpan DefaultTtl = TimeSpan.FromSeconds(10);

    /// <summary>The default lease. Without any TTL, a daemon that cannot watch this process would keep the keys of a client that has left.</summary>
    public static readonly TimeSpan IndirectLockTtl = TimeSpan.FromSeconds(30);

    /// <summary>How long a response may take beyond its request's wait.</summary>
    public static readonly TimeSpan ResponseTimeout = TimeSpan.FromSeconds(10);

    public Settings(HoldfastOptions options, Func<string, string?> environment)
    {
        string? Choose(string? option, string variable) => (option ?? environment($"HOLDFAST_{variable}")) is { Length: > 0 } value ? value : null;

        var address = options.Address ?? Choose(null, "ADDRESS") ?? "127.0.0.1:7420";
        Addresses = [.. address.Split(',', StringSplitOptions.TrimEntries).Select(Address.Parse)];
        Namespace = Arguments.Text(Choose(options.Namespace, "NAMESPACE"), 64, nameof(options.Namespace));
        var program = string.Concat(AppDomain.CurrentDomain.FriendlyName.EnumerateRunes().Take(30));
        Name = Arguments.Text(options.ClientName ?? $"{program} (.NET)", 128, nameof(options.ClientName));

        var (least, most) = (TimeSpan.FromSeconds(2), TimeSpan.FromMinutes(10));
        Ttl = Arguments.Limit(options.Ttl, least, most);
        Grace = options.ReconnectGrace == TimeSpan.Zero ? null : Arguments.Range(options.ReconnectGrace, least, most);
        ReleaseOnDisconnect = options.ReleaseOnDisconnect || options.ReconnectGrace == TimeSpan.Zero;
        if (Grace is not null && (ReleaseOnDisconnect || Ttl == TimeSpan.Zero))
        {
            throw new ArgumentException("ReconnectGrace excludes ReleaseOnDisconnect and an infinite Ttl.", nameof(options));
        }
        ConnectTimeout = Arguments.Range(options.ConnectTimeout, TimeSpan.FromMilliseconds(1), TimeSpan.FromDays(1))!.Value;
        BackgroundRelease = options.BackgroundRelease;
        Lease = Arguments.Range(options.Lease, Arguments.MinLease, Clock.Never);
        MaxHold = Arguments.Limit(options.MaxHold, TimeSpan.Zero, Clock.Never);

        var otherSource = (options.Token ?? options.TokenFile) is null ? null : ""; // either option overrides both variables
        Credentials = new Credentials(
            options.UseTls, Choose(options.TlsCa, "TLS_CA"), Choose(options.TlsCert, "TLS_CERT"), Choose(options.TlsKey, "TLS_KEY"),
            Choose(options.TlsServerName, "TLS_SERVER_NAME"),
            Choose(options.Token ?? otherSource, "AUTH_TOKEN"), Choose(options.TokenFile ?? otherSource, "AUTH_TOKEN_FILE"));
        foreach (var each in Addresses) Credentials.Validate(each);
    }

    public Address[] Addresses { get; }
    public string Namespace { get; }
    public string Name { get; }
    public TimeSpan? Ttl { get; }
    public TimeSpan? Grace { get; }
    public bool ReleaseOnDisconnect { get; }
    public TimeSpan ConnectTimeout { get; }
    public bool BackgroundRelease { get; }
    public TimeSpan? Lease { get; }
    public TimeSpan? MaxHold { get; }
    public Credentials Credentials { get; }

    /// <summary>The TTL that paces heartbeats, also of a session that has none.</summary>
    public TimeSpan FiniteTtl => Ttl > TimeSpan.Zero ? Ttl.Value : DefaultTtl;

    /// <summary>Locks use TTL 0 or <see cref="IndirectLockTtl"/>, because a starved thread pool stops the pings while their work runs on.</summary>
    public bool AutomaticTtl => Ttl is null && Grace is null && !ReleaseOnDisconnect;
}
