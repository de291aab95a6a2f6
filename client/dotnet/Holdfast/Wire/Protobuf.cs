// SPDX-License-Identifier: Apache-2.0

using System.Buffers.Binary;
using System.Text;

namespace Holdfast.Wire;

/// <summary>A generated protobuf message.</summary>
internal interface IMessage
{
    void WriteTo(WireWriter writer);

    void ReadField(ulong tag, ref WireReader reader);
}

/// <summary>Encodes messages into a buffer that it reuses. Fields with default values are left out.</summary>
internal sealed class WireWriter
{
    public const int FrameHeaderBytes = 5;

    /// <summary>Strict, because different lone surrogates would otherwise encode as the same key.</summary>
    public static readonly UTF8Encoding Utf8 = new(false, throwOnInvalidBytes: true);

    private byte[] _buffer = new byte[256];
    private int _length;

    /// <summary>Returns the message with its gRPC prefix, valid until the next call.</summary>
    public ReadOnlyMemory<byte> Frame(IMessage message)
    {
        _length = FrameHeaderBytes;
        message.WriteTo(this);
        BinaryPrimitives.WriteInt32BigEndian(_buffer.AsSpan(1), _length - FrameHeaderBytes);
        return _buffer.AsMemory(0, _length);
    }

    public void Write(int field, bool value) => Write(field, value ? 1UL : 0);

    public void Write(int field, ulong value)
    {
        if (value == 0) return;
        Varint((ulong)field << 3);
        Varint(value);
    }

    public void Write(int field, string value)
    {
        if (value.Length > 0) WriteText(field, value);
    }

    public void Write(int field, List<string> values)
    {
        foreach (var value in values) WriteText(field, value);
    }

    public void Write(int field, byte[] value)
    {
        if (value.Length == 0) return;
        var start = Begin(field);
        value.CopyTo(Append(value.Length));
        End(start);
    }

    public void Write(int field, TimeSpan? value)
    {
        if (value is not { Ticks: var ticks }) return;
        var start = Begin(field);
        Write(1, (ulong)(ticks / TimeSpan.TicksPerSecond));
        Write(2, (ulong)(ticks % TimeSpan.TicksPerSecond * TimeSpan.NanosecondsPerTick));
        End(start);
    }

    public void Write(int field, IMessage? value)
    {
        if (value is null) return;
        var start = Begin(field);
        value.WriteTo(this);
        End(start);
    }

    public void Write<T>(int field, List<T> values) where T : IMessage
    {
        foreach (var value in values) Write(field, value);
    }

    private void WriteText(int field, string value)
    {
        var start = Begin(field);
        Utf8.GetBytes(value, Append(Utf8.GetByteCount(value)));
        End(start);
    }

    // Reserves one byte for the length. End moves the content if the length needs more.
    private int Begin(int field)
    {
        Varint((ulong)field << 3 | 2);
        Append(1);
        return _length;
    }

    private void End(int start)
    {
        var size = _length - start;
        var extra = int.Log2(size) / 7;
        if (extra > 0)
        {
            Append(extra);
            Array.Copy(_buffer, start, _buffer, start + extra, size);
        }
        _length = start - 1;
        Varint((ulong)size);
        _length += size;
    }

    private void Varint(ulong value)
    {
        for (; value >= 0x80; value >>= 7) Append(1)[0] = (byte)(value | 0x80);
        Append(1)[0] = (byte)value;
    }

    private Span<byte> Append(int count)
    {
        _length += count;
        if (_length > _buffer.Length) Array.Resize(ref _buffer, 2 * _length);
        return _buffer.AsSpan(_length - count, count);
    }
}

/// <summary>Decodes a message and skips unknown fields. Malformed input is an <see cref="InvalidDataException"/>.</summary>
internal ref struct WireReader(ReadOnlySpan<byte> data)
{
    private const long MaxSeconds = 315_576_000_000; // of google.protobuf.Duration
    private ReadOnlySpan<byte> _rest = data;

    public static T Parse<T>(ReadOnlySpan<byte> data) where T : IMessage, new()
    {
        var message = new T();
        var reader = new WireReader(data);
        while (!reader._rest.IsEmpty) message.ReadField(reader.Varint(), ref reader);
        return message;
    }

    public ulong Varint()
    {
        ulong value = 0;
        for (var shift = 0; shift < 64; shift += 7)
        {
            var next = Take(1)[0];
            value |= (ulong)(next & 0x7f) << shift;
            if (next < 0x80) return value;
        }
        throw new InvalidDataException("a protobuf integer is too long");
    }

    public ReadOnlySpan<byte> Bytes() => Take(Varint());

    public string String() => Encoding.UTF8.GetString(Bytes());

    public TimeSpan Duration()
    {
        long seconds = 0, nanos = 0;
        for (var reader = new WireReader(Bytes()); !reader._rest.IsEmpty;)
        {
            var tag = reader.Varint();
            if (tag == 1 << 3) seconds = Math.Clamp((long)reader.Varint(), -MaxSeconds, MaxSeconds);
            else if (tag == 2 << 3) nanos = (int)reader.Varint();
            else reader.Skip(tag);
        }
        return new TimeSpan(seconds * TimeSpan.TicksPerSecond + nanos / TimeSpan.NanosecondsPerTick);
    }

    public void Skip(ulong tag)
    {
        switch (tag & 7)
        {
            case 0: Varint(); break;
            case 1: Take(8); break;
            case 2: Bytes(); break;
            case 5: Take(4); break;
            default: throw new InvalidDataException("a protobuf field has an unknown wire type");
        }
    }

    private ReadOnlySpan<byte> Take(ulong count)
    {
        if (count > (ulong)_rest.Length) throw new InvalidDataException("a protobuf message is truncated");
        var taken = _rest[..(int)count];
        _rest = _rest[(int)count..];
        return taken;
    }
}
