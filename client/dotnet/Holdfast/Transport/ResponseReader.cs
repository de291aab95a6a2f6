// SPDX-License-Identifier: Apache-2.0

using System.Buffers.Binary;
using System.Net;
using System.Runtime.CompilerServices;
using System.Security.Authentication;
using Holdfast.Wire;

namespace Holdfast.Transport;

/// <summary>The status with which the other side ended a call.</summary>
internal sealed class RpcException(Error error) : Exception(error.Message)
{
    public Error Error => error;

    /// <summary>Sockets, TLS, HTTP/2 and credential files fail with many types, which all mean the same here.</summary>
    public static Error ErrorOf(Exception failure) => failure switch
    {
        RpcException status => status.Error,
        OperationCanceledException => Error.NoResponse,
        { InnerException: AuthenticationException } => Error.TlsFailure(failure.GetBaseException().Message.TrimEnd('.')),
        _ => Error.Unavailable(failure.GetBaseException().Message.TrimEnd('.')),
    };
}

/// <summary>The messages and the status of a gRPC response. Disposing it cancels the call.</summary>
internal sealed class ResponseReader(HttpResponseMessage response, Stream body) : IDisposable
{
    private const int MaxMessageBytes = 64 << 20;
    private byte[] _buffer = new byte[512];

    /// <summary>Returns null after the status OK, and throws <see cref="RpcException"/> for any other.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<T?> ReadAsync<T>(CancellationToken cancellation) where T : class, IMessage, new()
    {
        var header = _buffer.AsMemory(0, WireWriter.FrameHeaderBytes);
        if (response.StatusCode != HttpStatusCode.OK || response.Headers.NonValidated.Contains("grpc-status")
            || await body.ReadAtLeastAsync(header, header.Length, throwOnEndOfStream: false, cancellation).ConfigureAwait(false) < header.Length)
        {
            return Status() is { Status: not StatusCode.Ok } error ? throw new RpcException(error) : null;
        }
        var size = BinaryPrimitives.ReadInt32BigEndian(_buffer.AsSpan(1));
        if (_buffer[0] != 0 || size is < 0 or > MaxMessageBytes) throw new InvalidDataException("the response is not a gRPC message of at most 64 MiB");
        if (size > _buffer.Length) _buffer = new byte[size];
        await body.ReadExactlyAsync(_buffer.AsMemory(0, size), cancellation).ConfigureAwait(false);
        return WireReader.Parse<T>(_buffer.AsSpan(0, size));
    }

    public void Dispose() => response.Dispose();

    private Error Status()
    {
        if (Trailer("holdfast-error-bin") is { } detail)
        {
            return WireReader.Parse<Error>(Convert.FromBase64String(detail.PadRight((detail.Length + 3) / 4 * 4, '=')));
        }
        if (int.TryParse(Trailer("grpc-status"), out var code))
        {
            return new Error { Code = code, Message = Uri.UnescapeDataString(Trailer("grpc-message") ?? $"gRPC status {code}") };
        }
        var status = response.StatusCode switch
        {
            HttpStatusCode.Unauthorized => StatusCode.Unauthenticated,
            HttpStatusCode.Forbidden => StatusCode.PermissionDenied,
            _ => StatusCode.Unavailable,
        };
        return new Error { Code = (int)status, Message = $"the response has HTTP status {(int)response.StatusCode} and no gRPC status" };
    }

    private string? Trailer(string name) =>
        response.TrailingHeaders.TryGetValues(name, out var values) || response.Headers.TryGetValues(name, out values) ? values.First() : null;
}
