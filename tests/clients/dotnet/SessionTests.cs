// SPDX-License-Identifier: Apache-2.0

using System.Collections.Concurrent;
using Holdfast.Runtime;
using Holdfast.Sessions;
using Holdfast.Transport;
using Holdfast.Wire;

namespace Holdfast.Tests;

/// <summary>The state machine alone, on a clock and streams that the test controls.</summary>
internal sealed class SessionTests : TestBase
{
    private static readonly Error NoStore = new() { Code = (int)StatusCode.Unavailable, Reason = ErrorReason.StoreUnreachable };

    public static void EveryKindOfSessionAsksForHealth()
    {
        foreach (var options in new HoldfastOptions[] { new(), new() { ReleaseOnDisconnect = true }, new() { ReconnectGrace = Long } })
        {
            Check(new Rig(options).Sent[0].Open!.Features.Contains("health"));
        }
    }

    public static void ASilentStreamStaysUntilAProbeFindsASuccessor()
    {
        var rig = new Rig();
        var claim = rig.Acquire();
        rig.Advance(5.8); // the first ping, and then a quarter of the TTL
        Check(rig.Open.Count == 1);
        rig.Advance(0.1);
        Check(rig.Open.Count == 2 && rig.Sent[^1] is { Probe: { Key: "k", StoreId: [7] }, Commands: [{ Ping: not null, RequestId: 0 }] });
        var probe = rig.Open[1];
        rig.Health(probe, HealthStatus.Pending);
        Check(rig.Open.SequenceEqual([probe]) && rig.Sent[^1].Open?.Resume?.Holds is [{ Key: "k" }] && claim.Loss is null);
    }

    public static void AStallOfTheClientIsNoSilence()
    {
        var rig = new Rig(ttl: 0);
        rig.Acquire();
        rig.Advance(4);
        rig.Now += TimeSpan.FromSeconds(20);
        rig.Advance(1);
        Check(rig.Open.Count == 1);
    }

    public static void AnIdleSessionEndsAtASilentDaemon()
    {
        var rig = new Rig();
        rig.Advance(6);
        Check(rig.Session.Ended && rig.Open.Count == 0 && !rig.Sent.Exists(message => message.Probe is not null));
    }

    public static void AReleaseThatMissedTheStoreIsRepeatedUntilAHealthyPong()
    {
        foreach (var recovers in new[] { false, true })
        {
            var rig = new Rig();
            rig.Acquire("other");
            var release = rig.Release(rig.Acquire());
            rig.Health(rig.Open[0], HealthStatus.Impaired);
            rig.Receive(new() { Reply = new() { RequestId = release.RequestId, Error = NoStore } });
            Check(release is { Finished: true, Error: null });
            if (recovers) rig.Health(rig.Open[0], HealthStatus.Serving);
            rig.Advance(3.5);
            rig.Receive(new() { Pong = new() { RequestId = rig.Commands.Last(command => command is { Ping: not null, RequestId: > 0 }).RequestId } });
            rig.Session.OnStreamEnd(rig.Open[0], Error.NoResponse, cut: true);
            rig.Advance(0.01);
            Check(rig.Sent[^1].Open is not null && rig.Sent[^1].Commands.Exists(command => command.Release is not null) != recovers);
        }
    }

    public static void TheExitWaitsUntilAReleaseThatMissedTheStoreHasMovedOrItsTimeIsUp()
    {
        foreach (var moves in new[] { true, false })
        {
            var rig = new Rig();
            rig.Acquire("still held");
            var release = rig.Release(rig.Acquire());
            rig.Health(rig.Open[0], HealthStatus.Impaired);
            rig.Receive(new() { Reply = new() { RequestId = release.RequestId, Error = NoStore } });
            Check(release.Finished && rig.Session.DelaysExit());
            rig.Advance(0.01);
            if (moves)
            {
                rig.Health(rig.Open[1], HealthStatus.Serving);
                rig.Advance(0.1);
                rig.Receive(new() { Opened = new() { DaemonId = "other", Features = rig.Sent[0].Open!.Features } });
                Check(rig.Session.DelaysExit());
                rig.Receive(new() { Reply = new() { RequestId = release.RequestId } });
            }
            else
            {
                rig.Advance(5.1);
            }
            rig.Session.WarnOfUndeliveredReleases();
            rig.Log.Flush();
            Check(!rig.Session.DelaysExit() && rig.Warned.Any(warning => warning.Contains("release of \"k\"")) != moves);
        }
    }

    public static void AClosedSessionTakesItsReleaseFromAFrozenDaemonToAnother()
    {
        var rig = new Rig(ttl: 30);
        var claim = rig.Acquire();
        rig.Session.Close();
        rig.Release(claim);
        rig.Advance(1.5);
        Check(rig.Open.Count == 2);
        rig.Health(rig.Open[1], HealthStatus.Serving);
        Check(rig.Sent[^1] is { Open.Resume: not null, Commands: [{ Release: not null }] });
    }

    public static void AClosedSessionHasTimeToLeaveADaemonThatBecomesImpairedLate()
    {
        var rig = new Rig(ttl: 30);
        rig.Release(rig.Acquire());
        rig.Session.Close();
        for (var i = 0; i < 12; i++)
        {
            rig.Advance(0.5);
            rig.Receive(new() { Pong = new() { RequestId = rig.Commands.LastOrDefault(command => command.Ping is not null)?.RequestId ?? 0 } });
        }
        rig.Health(rig.Open[0], HealthStatus.Impaired);
        rig.Advance(0.01);
        Check(rig.Open.Count == 2);
        rig.Health(rig.Open[1], HealthStatus.Serving);
        rig.Advance(1.1);
        Check(!rig.Session.Ended && rig.Sent.Exists(message => message is { Open.Resume: not null, Commands: [{ Release: not null }] }));
    }

    public static void ASessionWithoutATtlStopsRepeatingAReleaseAfterItsLease()
    {
        var rig = new Rig(ttl: 0);
        rig.Release(rig.Acquire());
        rig.Session.OnStreamEnd(rig.Open[0], Error.NoResponse, cut: true);
        rig.Advance(29);
        Check(!rig.Session.Ended);
        rig.Advance(32);
        Check(rig.Session.Ended && rig.Open.Count == 0);
    }

    public static void AnUnansweredReleaseDoesNotFailFinishedWork()
    {
        var rig = new Rig(new() { ReleaseOnDisconnect = true }, ttl: 60);
        var release = rig.Release(rig.Acquire());
        rig.Advance(10.1);
        Check(release is { Finished: true, Error: null });
    }

    public static void AnExpiredSessionSendsNothingButTheAcknowledgement()
    {
        var rig = new Rig();
        var claim = rig.Acquire();
        var sent = rig.Sent.Count;
        rig.Now += TimeSpan.FromSeconds(11);
        rig.Advance(1);
        rig.Session.Close();
        rig.Advance(30);
        Check(claim.Loss is not null && rig.Sent.Count == sent && rig.Open.Count == 1);
        rig.Session.Release(claim);
        rig.Advance(0.01);
        Check(rig.Sent[sent].Commands is [{ LostAck: not null }]);
        rig.Receive(new() { Reply = new() { RequestId = rig.Commands.Last().RequestId } });
        Check(rig.Sent[^1].Close);
    }

    public static void NoCloseFreesTheKeyOfAnExpiredLeaseWhileItsWorkMayRun()
    {
        var rig = new Rig(ttl: 0);
        var claim = rig.Acquire();
        rig.Now += TimeSpan.FromSeconds(31);
        rig.Advance(0.1);
        rig.Receive(new() { Draining = new() });
        rig.Session.Close();
        rig.Advance(20);
        Check(claim.Loss is not null && rig.Open.Count == 1 && !rig.Sent.Exists(message => message.Close));
    }

    public static void ASessionThatCannotMoveKeepsItsLocksAtAnImpairedDaemon()
    {
        var rig = new Rig(new() { ReleaseOnDisconnect = true });
        var (own, claim) = (rig.Open[0], rig.Acquire());
        rig.Health(own, HealthStatus.Impaired);
        rig.Advance(0.01);
        rig.Health(rig.Open[1], HealthStatus.Serving);
        rig.Advance(1);
        Check(rig.Open.SequenceEqual([own]) && rig.Session.Retired && rig.Turn == 1);
        rig.Release(claim);
        rig.Health(rig.Open[1], HealthStatus.Serving);
        rig.Advance(1.1);
        Check(!rig.Open.Contains(own) && rig.Sent.Exists(message => message is { Open.Resume: not null, Commands: [{ Release: not null }] }));
    }

    /// <summary>An open session. Its daemon responds only when the test does.</summary>
    private sealed class Rig : ISessionTransport, ISessionClock
    {
        private readonly Settings _settings;
        private readonly HashSet<Candidate> _started = [];

        public Rig(HoldfastOptions? options = null, int ttl = 10)
        {
            _settings = new Settings(options ?? new(), _ => null);
            Log = new Warnings((message, _) => Warned.Enqueue(message));
            Session = new Session(_settings, TimeSpan.FromSeconds(ttl), Log, this, this, () => 1);
            Advance(0.01);
            Receive(new() { Opened = new() { DaemonId = "own", StoreId = [7], Ttl = TimeSpan.FromSeconds(ttl), Features = Sent[0].Open!.Features } });
        }

        public Session Session { get; }
        public Warnings Log { get; }
        public ConcurrentQueue<string> Warned { get; } = new();
        public List<Candidate> Open { get; } = [];
        public List<SessionRequest> Sent { get; } = [];
        public IEnumerable<SessionCommand> Commands => Sent.SelectMany(message => message.Commands);
        public TimeSpan Now { get; set; } = Clock.Now;
        public TimeSpan Active { get; private set; }
        public int Turn { get; private set; }
        public int Round => 2;
        public TimeSpan AttemptTimeout => Long;

        public bool Tick() => true;
        public bool Suits(Terms terms) => true;
        public void Connect(Candidate stream) => Open.Add(stream);
        public void Drop(Candidate stream) => Open.Remove(stream);
        public void Prefer(int turn) => Turn = turn;
        public void Avoid(int turn) => Turn = turn + 1;
        public void WakeWriter(Candidate? stream) { }
        public void WakeTimer() { }

        public void Advance(double seconds)
        {
            var step = TimeSpan.FromMilliseconds(10);
            for (var i = 0; i < Math.Round(seconds * 100) && !Session.Ended; i++)
            {
                (Now, Active) = (Now + step, Active + step);
                Session.Tick();
                Flush();
            }
        }

        public void Receive(SessionEvent next, Candidate? stream = null)
        {
            Session.Receive(stream ?? Open[0], new SessionResponse { Events = [next] });
            Flush();
        }

        public void Health(Candidate stream, HealthStatus status) => Receive(new() { Health = new() { Status = status, DaemonId = "other" } }, stream);

        public Claim Acquire(string key = "k")
        {
            var call = new AcquireCall(new LockRequest(_settings, [key], null, null), Long, Long);
            Check(Session.TryStart(call, null));
            Flush();
            var grant = new Grant { Key = key, HoldId = key, Owner = "owner", HoldCount = 1, Lease = TimeSpan.FromSeconds(30) };
            Receive(new() { Reply = new() { RequestId = call.RequestId, Acquire = new() { Grant = grant } } });
            Check(Session.Deliver(call, cancelled: false) is null);
            return call.Claim!;
        }

        public HoldCall Release(Claim claim)
        {
            var release = Session.Release(claim).Single();
            Advance(0.01);
            return release;
        }

        private void Flush()
        {
            foreach (var stream in Open.ToArray())
            {
                while (Sent is not [.., { Close: true }] && Session.NextMessage(stream, _started.Add(stream), null) is { } message) Sent.Add(message);
            }
        }
    }
}
