// SPDX-License-Identifier: Apache-2.0

using System.Net;
using Holdfast.Runtime;
using Holdfast.Sessions;
using Holdfast.Wire;

namespace Holdfast.Testing;

/// <summary>A private daemon with an empty store, for an application's tests. It and its clients ignore the usual HOLDFAST_* variables.</summary>
public sealed class HoldfastTestServer : IAsyncDisposable
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(30); // test machines are often overloaded

    private readonly List<HoldfastClient> _clients = [];
    private readonly DaemonProcess? _daemon;
    private readonly HoldfastClient _rival;
    private bool _disposed;

    private HoldfastTestServer(string address, string @namespace, DaemonProcess? daemon)
    {
        (Address, Namespace, _daemon) = (address, @namespace, daemon);
        _rival = CreateClient(options => (options.ClientName, options.OnWarning) = (nameof(HoldfastTestServer), (_, _) => { }));
    }

    /// <summary>The daemon's address, for code that creates its own client.</summary>
    public string Address { get; }

    /// <summary>The namespace that such a client must use. Empty means the daemon's default.</summary>
    public string Namespace { get; }

    /// <summary>Without an address or a binary, uses HOLDFAST_TEST_ADDRESS, or starts HOLDFAST_TEST_BINARY or holdfastd from PATH.</summary>
    /// <param name="address">A running daemon that needs neither TLS nor a token. The server gets a new namespace there.</param>
    /// <param name="binary">The path of holdfastd.</param>
    /// <param name="flags">Further flags for a daemon that is started.</param>
    /// <param name="cancellationToken">Cancels the start.</param>
    public static async Task<HoldfastTestServer> StartAsync(
        string? address = null, string? binary = null, IEnumerable<string>? flags = null, CancellationToken cancellationToken = default)
    {
        if (address is not null && binary is not null) throw new ArgumentException("An address and a binary exclude each other.");
        if (binary is null && (address ?? Variable("ADDRESS")) is { } running) return new(running, $"test-{Guid.NewGuid():N}", null);
        var daemon = new DaemonProcess();
        try
        {
            await daemon.StartAsync(binary ?? Variable("BINARY") ?? "holdfastd", flags ?? [], Limit, cancellationToken).ConfigureAwait(false);
            return new(daemon.Address, "", daemon);
        }
        catch
        {
            daemon.Dispose();
            throw;
        }
    }

    /// <summary>Points options at this server, and turns off TLS and tokens. Pass it to <c>AddHoldfast</c>.</summary>
    public void Configure(HoldfastOptions options)
    {
        ArgumentNullException.ThrowIfNull(options);
        (options.Address, options.Namespace, options.ConnectTimeout, options.UseTls) = (Address, Namespace, Limit, false);
        options.TlsCa = options.TlsCert = options.TlsKey = options.Token = options.TokenFile = "";
    }

    /// <summary>Returns a new client, which is disposed with the server.</summary>
    public HoldfastClient CreateClient(Action<HoldfastOptions>? configure = null)
    {
        var options = new HoldfastOptions { Address = Address, Namespace = Namespace, ConnectTimeout = Limit };
        configure?.Invoke(options);
        lock (_clients)
        {
            ObjectDisposedException.ThrowIf(_disposed, this);
            _clients.Add(new HoldfastClient(options, _ => null, Dns.GetHostAddressesAsync));
            return _clients[^1];
        }
    }

    /// <summary>Makes a key busy until the result is disposed.</summary>
    /// <exception cref="LockBusyException">The key is already held.</exception>
    public async Task<ILockHandle> HoldAsync(string key, CancellationToken cancellationToken = default)
    {
        await Task.WhenAll(Pools().Select(pool => pool.Releases.FlushAsync())).WaitAsync(cancellationToken).ConfigureAwait(false);
        var options = new LockOptions { MaxHold = Timeout.InfiniteTimeSpan, Note = nameof(HoldfastTestServer) };
        return await _rival.AcquireAsync(key, TimeSpan.Zero, options, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Takes a key from its holders and frees it. On return, the handles of this server's clients report the loss.</summary>
    /// <exception cref="InvalidOperationException">Nobody holds the key.</exception>
    public async Task LoseAsync(string key, CancellationToken cancellationToken = default)
    {
        List<Claim> claims = []; // listed first, because a waiter may hold the key as soon as it is free
        foreach (var pool in Pools().Where(pool => pool.Dialer.Settings.Namespace == Namespace))
        {
            lock (pool.Gate) claims.AddRange(pool.Sessions.SelectMany(session => session.ClaimsOn(key)));
        }
        var request = new ForceReleaseRequest { Namespace = Namespace, Key = Arguments.Key(key), Immediate = true, Note = nameof(HoldfastTestServer) };
        var response = await _rival.CallAsync<ForceReleaseResponse>("/holdfast.v1.AdminService/ForceRelease", request, cancellationToken).ConfigureAwait(false);
        if (response.Ended == 0) throw new InvalidOperationException($"Nobody holds the key \"{key}\".");
        for (var deadline = Clock.Now + Limit; !claims.TrueForAll(claim => claim.Notified || claim.Released);)
        {
            if (Clock.Now > deadline) throw new TimeoutException($"The holder of \"{key}\" was not notified within {Limit}.");
            await Task.Delay(1, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Disposes the clients, stops the daemon and removes its files.</summary>
    public async ValueTask DisposeAsync()
    {
        lock (_clients)
        {
            if (_disposed) return;
            _disposed = true;
        }
        foreach (var client in _clients)
        {
            await client.DisposeAsync().ConfigureAwait(false);
            lock (client.Pool.Gate)
            {
                // A session with an undisposed handle would wait for the daemon to return.
                foreach (var session in client.Pool.Sessions) session.End(Error.Closed);
            }
        }
        _daemon?.Dispose();
    }

    private static string? Variable(string name) => Environment.GetEnvironmentVariable($"HOLDFAST_TEST_{name}") is { Length: > 0 } value ? value : null;

    private List<SessionPool> Pools()
    {
        lock (_clients) return _clients.ConvertAll(client => client.Pool);
    }
}
