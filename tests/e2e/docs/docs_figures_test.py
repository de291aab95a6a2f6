# SPDX-License-Identifier: Apache-2.0
"""The figures of docs/failures.md follow from the defaults in the source of the daemon, the CLI and the six libraries."""

import dataclasses
import math
import pathlib
import re

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[3]
PAGE = (ROOT / "docs/failures.md").read_text(encoding="utf-8")
JAVA = "client/java/client/src/main/java/example/holdfast"
DOTNET = "client/dotnet/Holdfast"
UNITS = {"Milliseconds": 0.001, "Seconds": 1, "Minutes": 60}


def found(file, pattern):
    (match,) = set(re.findall(pattern, (ROOT / file).read_text(encoding="utf-8")))
    return match


def number(file, pattern):
    """The number that stands in the file where the pattern has `#`."""
    return float(re.sub("['_]", "", found(file, pattern.replace("#", r"([\d.'_]+)"))))


def duration(file, name):
    unit, count = found(file, rf"\b{name} = absl::(\w+)\((\d+)\)")
    return UNITS[unit] * int(count)


LIMITS = "src/base/limits.h"
LEASE = duration(LIMITS, "kDefaultLease")
MAX_LEASE = duration(LIMITS, "kDefaultMaxLease")
MAX_HOLD = duration(LIMITS, "kDefaultMaxHold")
RENEWALS_PER_LEASE = number("src/engine/holding/renewal_times.cc", r"period = std::max<int64_t>\(lease_ns / #")
REDIS_PAUSE = duration("src/store/redis/net/connection.h", "max_pause")


def margin(span):
    return span / number(LIMITS, r"return lease_ns / # \+") + number(LIMITS, r"return lease_ns / \d+ \+ #;") / 1e9


@dataclasses.dataclass(frozen=True)
class Client:
    """A client's defaults, and the worst cases that follow from them. All times are in seconds."""

    ttl: float
    ping: float  # the interval
    pause: float  # the longest between two attempts to reconnect
    late_pings: float  # pings in a lease while a renewal is late
    stop: float = 0  # reserved for stopping the command
    lease: float = LEASE

    def _lease_left(self, ping):
        return self.lease - self.lease / RENEWALS_PER_LEASE - ping - margin(self.lease) - self.stop

    def _ttl_left(self):
        return self.ttl - self.ping - margin(self.ttl) - self.stop

    def local_outage(self):
        return self._lease_left(self.ping) - self.pause

    def remote_outage(self):
        return min(self._lease_left(self.ping), self._ttl_left()) - self.pause

    def redis_outage(self):
        return self._lease_left(min(self.ping, self.lease / self.late_pings)) - REDIS_PAUSE

    def freeze(self):
        """The page promises no more than a third of the lease, because that holds with any TTL."""
        return min(self.lease / 3 - margin(self.lease), self._lease_left(self.ping), self._ttl_left())


def library(ttl, validity_file, pings_per_ttl, late_pings, pause):
    return Client(ttl, ttl / number(validity_file, pings_per_ttl), pause, number(validity_file, late_pings))


def libraries():
    return {
        "python": library(number("client/python/src/holdfast/_validity.py", "DEFAULT_TTL = #"),
                          "client/python/src/holdfast/_validity.py", r"DEFAULT_TTL\) / #", r"shortest_lease / \(# if",
                          number("client/python/src/holdfast/_selector.py", r"_MAX_DIAL_PAUSE = \S+, #")),
        "go": library(number("client/go/config.go", r"defaultTTL = # \* time.Second"),
                      "client/go/internal/validity/validity.go", r"min\(ttl, shortestLease\) / #", r"min\(interval, shortestLease/#",
                      number("client/go/internal/selector/selector.go", r"maxDialPause += # \* time.Millisecond") / 1000),
        "java": library(number(f"{JAVA}/Settings.java", r"DEFAULT_TTL = TimeUnit.SECONDS.toNanos\(#"),
                        f"{JAVA}/SessionValidity.java", r"Math.min\(ttl / #, forLease", r"shortestLease / 2 \? #",
                        1 / number(f"{JAVA}/DaemonSelector.java", "MAX_URGENT_PAUSE = SECOND / #")),
        "node": library(number("client/node/src/validity.ts", "DEFAULT_TTL_MS = #") / 1000,
                        "client/node/src/validity.ts", r"DEFAULT_TTL_MS\) / #", r"renewalIsLate \? #",
                        number("client/node/src/selector.ts", "MAX_PAUSE_MS = #") / 1000),
        "cpp": library(number("client/cpp/include/holdfast/options.h", r" ttl = std::chrono::seconds\(#"),
                       "client/lib/validity.cc", ": span / #", r"span / \d+, \*shortest_lease / #",
                       duration("client/lib/backoff.h", "kLongest")),
        "dotnet": library(number(f"{DOTNET}/Transport/Settings.cs", r"DefaultTtl = TimeSpan.FromSeconds\(#"),
                          f"{DOTNET}/Sessions/Validity.cs", r"Min\(ttl / #", r"shortestLease / 2 \? #",
                          1 / number(f"{DOTNET}/Sessions/DaemonSelector.cs", "LongestPause = Second / #")),
    }


def dotnet_locks():
    """They have a longer TTL than C#'s elections, and the same ping interval."""
    ttl = number(f"{DOTNET}/Transport/Settings.cs", r"IndirectLockTtl = TimeSpan.FromSeconds\(#")
    return dataclasses.replace(libraries()["dotnet"], ttl=ttl)


def run():
    take_lock, stop_plan = "client/cli/run/take_lock.cc", "client/cli/run/stop_plan.cc"
    ttl = duration(LIMITS, found(take_lock, r"return std::clamp\(options.lease.value_or\(limits::(\w+)\)"))
    ping = max(ttl / number(take_lock, r"max_ping_interval = std::max\(session.ttl / #"),
               number(take_lock, r"max_ping_interval = .*absl::Seconds\(#"))
    stop = min(LEASE / number(stop_plan, r"std::min\(lease / #"), duration(stop_plan, "kLongestSpan"))
    return dataclasses.replace(libraries()["cpp"], ttl=ttl, ping=ping, stop=stop)


def seconds(value):
    return f"{math.floor(value)} s"


def cells(figure, text=seconds):
    """The columns Library and `holdfast run`."""
    (common,) = {text(figure(client)) for client in libraries().values()}
    return [common, text(figure(run()))]


def table(heading):
    """The last two cells of each row, by the row's first cell."""
    section = PAGE.partition(f"{heading}\n")[2].partition("\n## ")[0]
    rows = [[cell.strip() for cell in line.replace("**", "").split("|")[1:-1]] for line in section.splitlines() if line.startswith("|")]
    return {row[0]: row[-2:] for row in rows[2:]}


def test_the_table_of_failures():
    assert found("client/cli/common/lock_options.cc", r'"maximum hold time \(default: (.*)\)"') == "no limit"
    assert table("# What happens when…") == {
        "The job takes an hour": [f"{MAX_HOLD / 60:g} min", "no limit"],
        "The process dies, and its daemon is local": ["at once", "at once"],
        "The process dies, and its daemon is remote": cells(lambda client: client.ttl),
        "The process freezes briefly": cells(Client.freeze),
        "The process stays frozen, or stays cut off from its remote daemon": cells(lambda client: client.ttl),
        "The local daemon dies, or any daemon has a planned restart": cells(Client.local_outage),
        "The remote daemon dies, any daemon freezes, or the connection to the daemon breaks": cells(Client.remote_outage),
        "No daemon responds in time, or the whole host dies": cells(lambda client: client.lease),
        "Redis dies": cells(Client.redis_outage),
        "Redis stays down": cells(lambda client: client.lease),
        "Redis has restarted": [seconds(MAX_LEASE)] * 2,
    }


def test_the_table_of_timers():
    assert table("## Where the figures come from") == {
        "Lease": cells(lambda client: client.lease),
        "Renewal interval": cells(lambda client: client.lease / RENEWALS_PER_LEASE),
        "Session TTL": cells(lambda client: client.ttl),
        "Ping interval": cells(lambda client: client.ping, lambda value: f"{value:.2g} s"),
        "Stop time": cells(lambda client: client.stop, lambda value: seconds(value) if value else "none"),
        "`--max-lease`": [seconds(MAX_LEASE)] * 2,
    }


def test_the_worked_example():
    client = libraries()["python"]
    figures = [client.lease, client.lease / RENEWALS_PER_LEASE, client.ping, margin(client.lease), client.pause, client.local_outage()]
    assert re.findall(r"([\d.]+) s\b", PAGE.partition("```text")[2].partition("```")[0]) == [f"{round(one, 1):g}" for one in figures]
    assert f"it is up to {seconds(REDIS_PAUSE)}" in PAGE


@pytest.mark.parametrize(("manifest", "pattern"), [
    ("deploy/helm/holdfast/templates/_daemon.tpl", '"session-lease" "#m"'),
    *((f"deploy/kubernetes/{file}.yaml", r"HOLDFAST_SESSION_LEASE\s+value: #m") for file in ("sidecar/sidecar", "sidecar/sidecar-cronjob", "node/daemonset")),
])
def test_the_figures_for_kubernetes(manifest, pattern):
    lease = 60 * number(manifest, pattern)
    clients = [dataclasses.replace(client, lease=lease) for client in (libraries()["python"], run())]
    figures = [lease, *map(Client.local_outage, clients), *map(Client.redis_outage, clients)]
    assert re.findall(r"\d+ s\b", table("## Special cases")["A Kubernetes sidecar or node agent"][1]) == list(map(seconds, figures))


def test_the_figures_for_dotnet() -> None:
    client = dotnet_locks()
    figures = [client.ttl, client.freeze(), client.remote_outage()]
    assert re.findall(r"\d+ s\b", table("## Special cases")["C# with a remote daemon"][1]) == list(map(seconds, figures))
    assert f"a lock's TTL there is {seconds(client.ttl)}" in PAGE


def test_the_help_of_run_and_the_spring_starter_agree():
    assert number("docs/cli.md", "within #s with the default lease") == math.floor(run().local_outage())
    properties = "client/java/spring-boot-starter/src/main/java/example/holdfast/spring/HoldfastProperties.java"
    assert number(properties, r'@DefaultValue\("#s"\) Duration ttl') == libraries()["java"].ttl
