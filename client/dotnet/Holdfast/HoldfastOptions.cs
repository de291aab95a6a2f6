// SPDX-License-Identifier: Apache-2.0

namespace Holdfast;

/// <summary>Configures a client, which copies the values. A null property takes the variable or default shown.</summary>
public sealed class HoldfastOptions
{
    /// <summary>Daemons on one store, as HOST:PORT or unix:///path, separated by commas. HOLDFAST_ADDRESS, or 127.0.0.1:7420.</summary>
    public string? Address { get; set; }

    /// <summary>The namespace of the keys. HOLDFAST_NAMESPACE, or the daemon's default.</summary>
    public string? Namespace { get; set; }

    /// <summary>The name that operators see. The default is the program's.</summary>
    public string? ClientName { get; set; }

    /// <summary>
    /// How long the daemon keeps the locks of a silent client: 2 s to 10 min, or <see cref="Timeout.InfiniteTimeSpan"/> or zero
    /// for no limit. By default, locks have no limit on a direct connection and 30 s on any other. Elections have 10 s, and so do
    /// locks if <see cref="ReleaseOnDisconnect"/> or <see cref="ReconnectGrace"/> is set.
    /// </summary>
    public TimeSpan? Ttl { get; set; }

    /// <summary>
    /// Ends the locks with their connection, so that a killed remote client's keys are free at once. A broken connection
    /// then loses the locks, and the next holder can start before this one has stopped.
    /// </summary>
    public bool ReleaseOnDisconnect { get; set; }

    /// <summary>Keeps the locks this long after a break or the end of the process: 2 s to 10 min. Zero means <see cref="ReleaseOnDisconnect"/>.</summary>
    public TimeSpan? ReconnectGrace { get; set; }

    /// <summary>How long to try to reach a daemon. Once connected, an acquire tries for its whole timeout if that is longer.</summary>
    public TimeSpan ConnectTimeout { get; set; } = TimeSpan.FromSeconds(5);

    /// <summary>The default of <see cref="LockOptions.Lease"/> for all locks, permits and elections of this client.</summary>
    public TimeSpan? Lease { get; set; }

    /// <summary>The default of <see cref="LockOptions.MaxHold"/> for all locks and permits of this client.</summary>
    public TimeSpan? MaxHold { get; set; }

    /// <summary>Releases without waiting for the daemon. Another process can find the key busy for one more round trip.</summary>
    public bool BackgroundRelease { get; set; }

    /// <summary>Enables TLS for TCP addresses. Without <see cref="TlsCa"/>, the system's trust store verifies the daemon.</summary>
    public bool UseTls { get; set; }

    /// <summary>A PEM file that enables TLS for TCP addresses and verifies the daemon. HOLDFAST_TLS_CA.</summary>
    public string? TlsCa { get; set; }

    /// <summary>The PEM certificate for mutual TLS, read for each connection. HOLDFAST_TLS_CERT.</summary>
    public string? TlsCert { get; set; }

    /// <summary>The PEM key of <see cref="TlsCert"/>. HOLDFAST_TLS_KEY.</summary>
    public string? TlsKey { get; set; }

    /// <summary>The name in the daemon's certificate. HOLDFAST_TLS_SERVER_NAME, or the address's host.</summary>
    public string? TlsServerName { get; set; }

    /// <summary>A bearer token, which requires TLS, loopback or a Unix socket. HOLDFAST_AUTH_TOKEN.</summary>
    public string? Token { get; set; }

    /// <summary>A file with the token, read for each call. It overrides <see cref="Token"/>. HOLDFAST_AUTH_TOKEN_FILE.</summary>
    public string? TokenFile { get; set; }

    /// <summary>Receives warnings, such as lost locks, on a thread of its own. The default writes to standard error.</summary>
    public Action<string, Exception?>? OnWarning { get; set; }
}
