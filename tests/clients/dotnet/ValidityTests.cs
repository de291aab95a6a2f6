// SPDX-License-Identifier: Apache-2.0

using System.Text.Json.Nodes;
using Holdfast.Runtime;
using Holdfast.Sessions;
using Holdfast.Wire;

namespace Holdfast.Tests;

internal sealed class ValidityTests : TestBase
{
    private static readonly JsonNode Vectors = JsonNode.Parse(File.ReadAllText("tests/clients/validity.json"))!;

    public static void HoldsFollowTheVectors()
    {
        foreach (var vector in List(Vectors, "holds"))
        {
            HoldValidity? validity = null;
            foreach (var step in List(vector, "steps"))
            {
                var (sent, at) = (Time(step, "sent"), Time(step, "at"));
                if (validity is null) validity = new HoldValidity(sent, at, GrantOf(step));
                else if ((string?)step["op"] == "pong") validity.Pong(sent, at, PongOf(step));
                else validity.Regrant(sent, at, GrantOf(step));
                Check(validity.Until == Time(step, "until"), $"{vector["name"]}");
            }
        }
    }

    public static void SessionsFollowTheVectors()
    {
        foreach (var vector in List(Vectors, "sessions"))
        {
            var validity = new SessionValidity(Time(vector, "sent"), Time(vector, "ttl"), Time(vector, "reconnect_grace"), Time(vector, "margin"));
            Check(validity.Until == Time(vector, "until"), $"{vector["name"]}");
            foreach (var pong in List(vector, "pongs"))
            {
                validity.Pong(Time(pong, "sent"), Time(pong, "at"));
                Check(validity.Until == Time(pong, "until"), $"{vector["name"]}");
            }
        }
        foreach (var vector in List(Vectors, "ping_intervals"))
        {
            Check(SessionValidity.PingInterval(Time(vector, "ttl"), Time(vector, "shortest_lease"), Time(vector, "valid_for")) == Time(vector, "interval"));
        }
    }

    private static Grant GrantOf(JsonNode step) => new()
    {
        Lease = Time(step, "lease"),
        Waited = Time(step, "waited"),
        SafetyMargin = Time(step, "margin"),
        MaxHoldRemaining = Optional(step, "max_hold_remaining"),
        LeaseClass = (uint)step["lease_class"]!,
    };

    private static Pong PongOf(JsonNode step) => new()
    {
        ValidFor = Optional(step, "valid_for"),
        Classes = [.. List(step, "classes").Select(ClassOf)],
    };

    private static LeaseClassValidity ClassOf(JsonNode entry) =>
        new() { LeaseClass = (uint)entry["lease_class"]!, ValidFor = Time(entry, "valid_for"), SafetyMargin = Time(entry, "margin") };

    private static IEnumerable<JsonNode> List(JsonNode node, string name) => node[name]!.AsArray().OfType<JsonNode>();

    private static TimeSpan? Optional(JsonNode node, string name) => (int?)node[name] is { } ms ? TimeSpan.FromMilliseconds(ms) : null;

    private static TimeSpan Time(JsonNode node, string name) => Optional(node, name) ?? Clock.Never;
}
