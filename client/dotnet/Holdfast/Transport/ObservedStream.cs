// SPDX-License-Identifier: Apache-2.0

using System.Runtime.CompilerServices;
using Holdfast.Runtime;

namespace Holdfast.Transport;

/// <summary>
/// Passes an HTTP/2 connection through unchanged, and reports what <see cref="SocketsHttpHandler"/> hides: a GOAWAY,
/// and that the other side ended the connection.
/// </summary>
internal sealed class ObservedStream(Stream inner, Action onGoAway, Action onEnd) : Stream
{
    private const int GoAwayType = 7;
    private readonly byte[] _header = new byte[9];
    private int _headerBytes, _payloadLeft;

    public override bool CanRead => true;
    public override bool CanWrite => true;
    public override bool CanSeek => false;
    public override long Length => throw new NotSupportedException();
    public override long Position { get => throw new NotSupportedException(); set => throw new NotSupportedException(); }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        // The handler's empty reads only save a buffer while it waits, and cost a system call for each message.
        if (buffer.IsEmpty) return 0;
        try
        {
            var count = await inner.ReadAsync(buffer, cancellationToken).ConfigureAwait(false);
            if (count == 0) onEnd();
            Scan(buffer.Span[..count]);
            return count;
        }
        catch (IOException)
        {
            onEnd();
            throw;
        }
    }

    public override async ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        try
        {
            await inner.WriteAsync(buffer, cancellationToken).ConfigureAwait(false);
            Startup.End();
        }
        catch (IOException)
        {
            onEnd();
            throw;
        }
    }

    public override Task FlushAsync(CancellationToken cancellationToken) => inner.FlushAsync(cancellationToken);
    public override void Flush() => inner.Flush();
    public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException();
    public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException();
    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();
    public override void SetLength(long value) => throw new NotSupportedException();

    protected override void Dispose(bool disposing)
    {
        if (disposing) inner.Dispose();
        base.Dispose(disposing);
    }

    private void Scan(ReadOnlySpan<byte> data)
    {
        while (data.Length > _payloadLeft)
        {
            _header[_headerBytes++] = data[_payloadLeft];
            data = data[(_payloadLeft + 1)..];
            _payloadLeft = 0;
            if (_headerBytes < _header.Length) continue;
            (_headerBytes, _payloadLeft) = (0, _header[0] << 16 | _header[1] << 8 | _header[2]);
            if (_header[3] == GoAwayType) onGoAway();
        }
        _payloadLeft -= data.Length;
    }
}
