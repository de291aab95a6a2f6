// SPDX-License-Identifier: Apache-2.0

using System.Text.Json;
using System.Text.Json.Nodes;
using Holdfast.Transport;
using Holdfast.Wire;

namespace Holdfast.Tests;

internal sealed class WireTests : TestBase
{
    public static void EveryMessageIsEncodedAndDecodedAsProtobufDoes()
    {
        HashSet<Type> seen = [];
        foreach (var line in Output("scripts/python", "-B", "tests/clients/dotnet/wire_vectors.py").Trim().Split('\n'))
        {
            var vector = JsonNode.Parse(line)!;
            var type = typeof(IMessage).Assembly.GetType($"Holdfast.Wire.{vector["type"]}")!;
            var parse = typeof(WireReader).GetMethod("Parse")!.MakeGenericMethod(type).CreateDelegate<Func<ReadOnlySpan<byte>, IMessage>>();
            var bytes = vector["bytes"].Deserialize<byte[]>()!;
            byte[] withUnknownFields = [0xa0, 6, 0x81, 1, 0xa1, 6, .. new byte[8], 0xa2, 6, 1, 0, 0xa5, 6, .. new byte[4], .. bytes];
            foreach (var message in new[] { (IMessage)vector["value"].Deserialize(type)!, parse(withUnknownFields) })
            {
                Check(new WireWriter().Frame(message).Span[WireWriter.FrameHeaderBytes..].SequenceEqual(bytes), type.Name);
            }
            seen.Add(type);
        }
        Check(seen.SetEquals(typeof(IMessage).Assembly.GetTypes().Where(type => type.IsClass && type.IsAssignableTo(typeof(IMessage)))));
    }

    public static async Task MalformedMessagesAreErrors()
    {
        byte[][] cases = [[0x0a], [0x0a, 5, 1], [0x0a, 0xff, 0xff, 0xff, 0xff, 0x7f], [0x0f], [.. Enumerable.Repeat<byte>(0xff, 11)]];
        foreach (var bytes in cases) await Throws<InvalidDataException>(() => Task.FromResult(WireReader.Parse<SessionResponse>(bytes)));
    }

    public static void PublicEnumsHaveTheProtocolsNumbers()
    {
        Check(Enum.GetValues<LossReason>().All(reason => $"{reason}" == $"{(LockLossReason)reason}"));
        Check(Enum.GetValues<Mode>().Skip(1).All(mode => $"{mode}" == $"{(LockMode)mode}"));
    }

    public static async Task AGoAwayIsSeenAcrossReadsAndNeverInAPayload()
    {
        byte[] goAway = [0, 0, 8, 7, .. new byte[13]];
        byte[] frames = [0, 0, 17, .. new byte[6], .. goAway, .. new byte[9], .. goAway];
        for (var size = 1; size <= frames.Length; size++)
        {
            var (goAways, ended) = (0, false);
            using var stream = new ObservedStream(new MemoryStream(frames), () => goAways++, () => ended = true);
            while (await stream.ReadAsync(new byte[size]) > 0) Check(!ended);
            Check(goAways == 1 && ended);
        }
    }
}
