// SPDX-License-Identifier: Apache-2.0

using System.Net;
using System.Net.Sockets;
using Holdfast.Runtime;
using Holdfast.Wire;

namespace Holdfast.Transport;

/// <summary>
/// Connects to the configured daemons, and stays with one until it fails. A <i>turn</i> selects an address and one IP
/// address of its host.
/// </summary>
internal sealed class Dialer(Settings settings, Func<string, CancellationToken, Task<IPAddress[]>> resolve)
{
    private readonly int _firstPeer = Random.Shared.Next(1 << 16); // spreads clients over a name's addresses
    private int _turn;
    private volatile int _mostPeers = 1;

    public Settings Settings => settings;

    public int Turn => Volatile.Read(ref _turn);

    /// <summary>Whether any daemon has ever responded.</summary>
    public bool Reached { get; set; }

    /// <summary>How many attempts it takes to try every IP address of every host.</summary>
    public int Round => settings.Addresses.Length * _mostPeers;

    /// <summary>Leaves time for the other addresses if one is silent.</summary>
    public TimeSpan AttemptTimeout => Clock.Max(settings.ConnectTimeout / Round, TimeSpan.FromSeconds(1));

    /// <summary>Short for a client that has never connected, whose address is probably wrong.</summary>
    public TimeSpan RetryPeriod(TimeSpan wait) => Reached ? Clock.Max(wait, settings.ConnectTimeout) : settings.ConnectTimeout;

    /// <summary>Moves on, unless the failure of another connection already has.</summary>
    public void Avoid(int turn) => Interlocked.CompareExchange(ref _turn, (turn + 1) % (1 << 30), turn);

    /// <summary>New connections go to a daemon that was found to serve.</summary>
    public void Prefer(int turn) => Volatile.Write(ref _turn, turn % (1 << 30));

    public Exception Explain(Error error)
    {
        if (!error.IsUnavailable) return error.ToException();
        var addresses = string.Join(", ", settings.Addresses.Select(address => address.Text));
        return new HoldfastUnavailableException(
            error.IsTlsFailure ? $"{error.Message}; TLS failed at {addresses}: check the daemon's certificate, and HoldfastOptions.TlsCa and TlsServerName"
            : Reached ? $"{error.Message} (at {addresses})"
            : $"{error.Message}; no daemon was reached at {addresses}: start holdfastd, or set HOLDFAST_ADDRESS or HoldfastOptions.Address");
    }

    public async Task<Connection> ConnectAsync(int turn, CancellationToken cancellation)
    {
        var (lap, index) = Math.DivRem(turn, settings.Addresses.Length);
        var address = settings.Addresses[index];
        var peer = await FindPeerAsync(address, lap, cancellation).ConfigureAwait(false);
        var socket = new Socket(peer.AddressFamily, SocketType.Stream, ProtocolType.Unspecified);
        try
        {
            if (!address.IsUnix) socket.NoDelay = true;
            await Startup.WaitForNetworkAsync(socket.ConnectAsync(peer, cancellation).AsTask()).ConfigureAwait(false);
            return new Connection(settings, address, turn, socket);
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    private async Task<EndPoint> FindPeerAsync(Address address, int lap, CancellationToken cancellation)
    {
        if (address.IsUnix)
        {
            // The socket's own error for this is "Cannot assign requested address".
            return File.Exists(address.Host) ? new UnixDomainSocketEndPoint(address.Host) : throw new IOException($"cannot find {address.Host}");
        }
        if (IPAddress.TryParse(address.Host, out var literal)) return new IPEndPoint(literal, address.Port);
        var lookup = resolve(address.Host, cancellation);
        await Startup.WaitForNetworkAsync(lookup.WaitAsync(cancellation)).ConfigureAwait(false);
        var peers = lookup.Result;
        if (peers.Length == 0) throw new IOException($"{address.Host} has no IP address");
        _mostPeers = Math.Max(_mostPeers, peers.Length);
        // Sorted, because a name server can rotate its answers in step with the attempts.
        return new IPEndPoint(peers.OrderBy(ip => ip.ToString(), StringComparer.Ordinal).ElementAt((_firstPeer + lap) % peers.Length), address.Port);
    }
}
