// SPDX-License-Identifier: Apache-2.0

using Holdfast.Sessions;
using Holdfast.Wire;

namespace Holdfast.Tests;

internal sealed class SelectorTests : TestBase
{
    private static readonly Error TooOld = new() { Code = (int)StatusCode.InvalidArgument, Reason = ErrorReason.InvalidField };

    public static void EachProblemAcceptsOnlyItsSuccessors()
    {
        foreach (var (problem, status, daemon, replaces) in new[]
        {
            (Problem.Silent, HealthStatus.Pending, "other", true),
            (Problem.Silent, HealthStatus.Impaired, "other", false),
            (Problem.Silent, HealthStatus.Impaired, "own", true),
            (Problem.GoingAway, HealthStatus.Pending, "other", false),
            (Problem.GoingAway, HealthStatus.Serving, "other", true),
            (Problem.GoingAway, HealthStatus.Impaired, "own", true),
            (Problem.Impaired, HealthStatus.Pending, "other", false),
            (Problem.Impaired, HealthStatus.Serving, "own", false),
        })
        {
            var rig = new Rig(problem);
            Check(rig.Respond(status, daemon) == replaces && rig.Advance(2000) is null, $"{problem}, {status}, {daemon}");
            Check(rig.Open.Contains(rig.Dialed[0]));
        }
    }

    public static void AProbeWithItsOwnGoAwayDoesNotReplaceAStreamThatGoesAway()
    {
        var rig = new Rig(Problem.GoingAway);
        rig.Dialed[^1].GoingAway = true;
        Check(!rig.Respond(HealthStatus.Serving, "own"));
    }

    public static void ServingCountsOnlyWithinAThirdOfTheTimeLeftAndFiveSeconds()
    {
        foreach (var (left, delay, replaces) in new[] { (9, 3000, true), (9, 3010, false), (60, 5000, true), (60, 5010, false) })
        {
            var rig = new Rig(Problem.GoingAway, left);
            rig.Respond(HealthStatus.Pending);
            rig.Now += Ms(delay);
            Check(rig.Respond(HealthStatus.Serving) == replaces, $"{left} s, {delay} ms");
        }
    }

    public static void AnImpairedDaemonGetsOneDialTimeoutToRecover()
    {
        var rig = new Rig(Problem.Impaired);
        Check(!rig.Respond(HealthStatus.Serving) && rig.Advance(990) is null && rig.Advance(10) == rig.Dialed[1]);

        rig = new Rig(Problem.Impaired);
        rig.Respond(HealthStatus.Serving);
        rig.Problem = Problem.None;
        Check(rig.Advance(5000) is null && rig.Open.SequenceEqual([rig.Dialed[0]]));
    }

    public static void AnOldDaemonIsTriedOnceOnANewStreamUntilADaemonIsHealthy()
    {
        var rig = new Rig(Problem.Impaired);
        Check(rig.End(TooOld));
        rig.Selector.SwitchTo(rig.Dialed[1], rig.Now);
        Check(rig.Open.SequenceEqual([rig.Dialed[2]]) && rig.Dialed[2].Turn == 1);
        Check(rig.Selector.ResumeSilentAt(Ms(9000), Ms(2500)) == rig.Now + Ms(2500));
        rig.Selector.OnOpened("old", rig.Now);
        rig.Advance(10);
        Check(!rig.End(TooOld));
        rig.Selector.OnHealthy();
        rig.Advance(100);
        Check(rig.End(TooOld));
    }

    public static void UnansweredProbesAreOneDialTimeoutApartAndAtMostEight()
    {
        var rig = new Rig(Problem.Silent, secondsLeft: 2);
        rig.Advance(10_000);
        Check(rig.Dialed.Select(stream => stream.Turn).SequenceEqual(Enumerable.Range(0, 22)));
        Check(rig.Open.SequenceEqual([rig.Dialed[0], .. rig.Dialed[^8..]]));
    }

    public static void ThePauseAfterARefusalDoublesUpToItsLimit()
    {
        foreach (var (problem, longest) in new[] { (Problem.Silent, 500), (Problem.Impaired, 4500) })
        {
            var rig = new Rig(problem);
            for (var (i, pause) = (0, 50); i < 10; i++, pause = Math.Min(2 * pause, longest))
            {
                rig.End(Error.NoResponse);
                Check(rig.Selector.NextTick == rig.Now + Ms(pause), $"{problem}: {pause} ms");
                rig.Advance(pause);
            }
        }
    }

    public static void AResumeIsNeverDroppedAndItsTimeoutDoublesWithEachReplacement()
    {
        var rig = new Rig(Problem.None, secondsLeft: 2);
        rig.Selector.Drop(worked: true, sameAddress: true, rig.Now);
        rig.Advance(10);
        Check(rig.Dialed[1].Turn == 0 && rig.Selector.ResumeSilentAt(Ms(2000), Long) == rig.Now + Ms(500));
        rig.Problem = Problem.Silent;
        foreach (var seconds in new[] { 2, 4, 8, 8 })
        {
            var resume = rig.Selector.Current!;
            rig.Advance(60_000);
            Check(rig.Open.Contains(resume) && rig.Respond(HealthStatus.Pending));
            rig.Selector.SwitchTo(rig.Dialed[^1], rig.Now);
            Check(rig.Open.Count == 1 && rig.Selector.ResumeSilentAt(Ms(2000), Long) == rig.Now + Ms(1000 * seconds));
        }
    }

    public static void AnImpairedResumeYieldsAtOnceToAMuchFasterStore()
    {
        foreach (var (delay, replaces) in new[] { (400, true), (600, false) })
        {
            var rig = new Rig(Problem.None);
            rig.Selector.Drop(worked: true, sameAddress: false, rig.Now);
            rig.Advance(1000);
            rig.Problem = Problem.Impaired;
            rig.Advance(10);
            rig.Respond(HealthStatus.Pending, "own");
            rig.Now += Ms(delay);
            Check(rig.Respond(HealthStatus.Serving, "own") == replaces, $"{delay} ms");
        }
    }

    private static TimeSpan Ms(int count) => TimeSpan.FromMilliseconds(count);

    /// <summary>A session that opened a minute ago and has just got the problem. Every pause is as long as it can be.</summary>
    private sealed class Rig : IStreams
    {
        private readonly TimeSpan _timeLeft;

        public Rig(Problem problem, int secondsLeft = 9)
        {
            (Selector, _timeLeft) = (new DaemonSelector(this, 0, () => 1), TimeSpan.FromSeconds(secondsLeft));
            Selector.Tick(Situation, Now);
            Selector.OnOpened("own", Now);
            (Now, Problem) = (TimeSpan.FromMinutes(1), problem);
            Selector.Tick(Situation, Now);
        }

        public DaemonSelector Selector { get; }
        public List<Candidate> Dialed { get; } = [];
        public List<Candidate> Open { get; } = [];
        public Problem Problem { get; set; }
        public TimeSpan Now { get; set; }

        private Situation Situation => new(Problem, _timeLeft);

        public void Connect(Candidate stream)
        {
            Dialed.Add(stream);
            Open.Add(stream);
        }

        public void Drop(Candidate stream) => Check(Open.Remove(stream));

        public bool Respond(HealthStatus status, string daemon = "other") =>
            Selector.OnProbeResponse(Dialed[^1], new Health { Status = status, DaemonId = daemon }, Situation, Now);

        public bool End(Error cause) => Selector.OnProbeEnded(Dialed[^1], cause, Situation);

        /// <summary>Stops at a probe to switch to.</summary>
        public Candidate? Advance(int milliseconds)
        {
            for (var end = Now + Ms(milliseconds); Now < end;)
            {
                if (Selector.Tick(Situation, Now += Ms(10)) is { } probe) return probe;
            }
            return null;
        }
    }
}
