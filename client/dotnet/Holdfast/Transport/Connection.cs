// SPDX-License-Identifier: Apache-2.0

using System.Net;
using System.Net.Sockets;
using Holdfast.Runtime;
using Holdfast.Wire;

namespace Holdfast.Transport;

/// <summary>One HTTP/2 connection, which never reconnects. Disposing it fails its calls.</summary>
internal sealed class Connection : IDisposable
{
    public const string LockService = "/holdfast.v1.LockService/", HealthCheck = "/grpc.health.v1.Health/Check";
    public static readonly HealthCheckRequest HealthRequest = new() { Service = LockService.Trim('/') };

    private readonly Settings _settings;
    private readonly Socket _socket;
    private readonly HttpMessageInvoker _http;
    private readonly string _origin;
    private readonly string? _authority;
    private bool _socketTaken;
    private volatile bool _cut, _disposed, _goingAway;

    public Connection(Settings settings, Address address, int turn, Socket socket)
    {
        (_settings, Address, Turn, _socket) = (settings, address, turn, socket);
        var tls = settings.Credentials.ReadTls(address);
        _origin = $"{(tls is null ? "http" : "https")}://{(address.IsUnix ? "localhost" : address.Text)}";
        // The handler verifies the name in the Host header.
        _authority = tls is null ? null : $"{new UriBuilder { Host = tls.TargetHost }.Host}:{address.Port}";
        _http = new HttpMessageInvoker(new SocketsHttpHandler
        {
            UseProxy = false, // HTTP_PROXY would capture even Unix sockets
            UseCookies = false,
            AllowAutoRedirect = false,
            ActivityHeadersPropagator = null,
            PooledConnectionIdleTimeout = Timeout.InfiniteTimeSpan,
            InitialHttp2StreamWindowSize = 1 << 20,
            SslOptions = tls,
            ConnectCallback = (_, _) =>
            {
                if (Interlocked.Exchange(ref _socketTaken, true)) throw new IOException("the connection has ended");
                if (tls is not null) Startup.End(); // the handshake waits for the daemon
                return new(new NetworkStream(socket, ownsSocket: true));
            },
            PlaintextStreamFilter = (context, _) => new(new ObservedStream(context.PlaintextStream, NoteGoAway, () => _cut |= !_disposed)),
        });
    }

    public Address Address { get; }

    /// <summary>Its place in the dialer's rotation.</summary>
    public int Turn { get; }

    /// <summary>Called by the connection's reader.</summary>
    public Action? OnGoAway { get; set; }

    /// <summary>The other side ended the connection.</summary>
    public bool Cut => _cut;

    public bool TakesCalls => !_cut && !_disposed && !_goingAway;

    /// <summary>Returns when the response headers have arrived. <see cref="RpcException.ErrorOf"/> explains a failure.</summary>
    public async Task<ResponseReader> StartAsync(string method, HttpContent content, CancellationToken cancellation)
    {
        content.Headers.TryAddWithoutValidation("content-type", "application/grpc");
        var request = new HttpRequestMessage(HttpMethod.Post, _origin + method)
        {
            Version = HttpVersion.Version20,
            VersionPolicy = HttpVersionPolicy.RequestVersionExact,
            Content = content,
        };
        request.Headers.Host = _authority;
        Add("te", "trailers");
        Add("holdfast-client-name", _settings.Name);
        Add("holdfast-client-host", Dns.GetHostName());
        Add("holdfast-client-pid", $"{Environment.ProcessId}");
        if (_settings.Credentials.ReadToken() is { } token) Add("authorization", $"Bearer {token}");
        var response = await _http.SendAsync(request, cancellation).ConfigureAwait(false);
        return new ResponseReader(response, await response.Content.ReadAsStreamAsync(cancellation).ConfigureAwait(false));

        void Add(string name, string value)
        {
            if (!value.AsSpan().ContainsAnyExceptInRange(' ', '~')) request.Headers.TryAddWithoutValidation(name, value);
        }
    }

    public Task<ResponseReader> StartAsync(string method, IMessage request, CancellationToken cancellation) =>
        StartAsync(method, new ReadOnlyMemoryContent(new WireWriter().Frame(request)), cancellation);

    public async Task<T> CallAsync<T>(string method, IMessage request, CancellationToken cancellation) where T : class, IMessage, new()
    {
        using var reader = await StartAsync(method, request, cancellation).ConfigureAwait(false);
        var response = await reader.ReadAsync<T>(cancellation).ConfigureAwait(false);
        return response is not null && await reader.ReadAsync<T>(cancellation).ConfigureAwait(false) is null
            ? response
            : throw new InvalidDataException("the call did not have exactly one response");
    }

    public void Dispose()
    {
        _disposed = true;
        _socket.Dispose();
        _http.Dispose();
    }

    private void NoteGoAway()
    {
        _goingAway = true;
        OnGoAway?.Invoke();
    }
}
