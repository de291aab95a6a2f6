# SPDX-License-Identifier: Apache-2.0
"""Settings are read as people write them, never move the locks silently, and never leak a password."""

import os
import subprocess

import pytest

from framework.daemon import BIN


def configure(*flags, **variables):
    command = [f"{BIN}/holdfastd", "--print-config", *flags]
    done = subprocess.run(command, env=variables, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout + done.stderr


def from_file(tmp_path, text, **variables):
    (tmp_path / "c.yaml").write_text(text)
    return configure(f"--config={tmp_path}/c.yaml", **variables)


def test_a_no_break_space_is_named(tmp_path):
    assert "no-break space" in from_file(tmp_path, "store:\u00a0redis://h/1\nmax-lease: 3s\n")[1]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-be", "utf-32"])
@pytest.mark.parametrize("line_end", ["\n", "\r\n", "\r", "\x85", "\u2028", "\u2029"])
def test_a_comment_never_swallows_the_store(tmp_path, line_end, encoding):
    (tmp_path / "c.yaml").write_bytes(f"# Production \u010d{line_end}store: redis://h/1{line_end}".encode(encoding))
    code, text = configure(f"--config={tmp_path}/c.yaml")
    if "\n" in line_end:
        assert code == 0 and "redis://h/1" in text
    else:
        assert code == 64 and "c.yaml:1: invalid YAML: end lines with LF or CRLF" in text


@pytest.mark.parametrize(
    ("name", "written", "canonical"),
    [
        ("no-grace", "TRUE", "true"),
        ("log-level", "DEBUG\n", "debug"),
        ("log-level", "warning", "warn"),
        ("default-ordering", "FIFO", "fifo"),
        ("max-lease", "2min", "2m"),
        ("default-max-hold", "1d", "24h"),
        ("default-max-hold", "0.5d30seconds", "12h30s"),
        ("max-unsent", "8Mi", "8MiB"),
        ("max-unsent", "8.388608e+06", "8MiB"),
        ("max-holds", "2e+06", "2000000"),
        ("listen", "unix:/run/x", "unix:///run/x"),
        ("listen", ":7420", "[::]:7420" if os.path.exists("/proc/net/if_inet6") else "0.0.0.0:7420"),
        ("store", "memory", "memory:"),
        ("store", " valkeys://h/1\n", "rediss://h/1"),
        ("store", "etcd://h:1\n", "etcd://h:1"),
        ("store", "redlock:valkey://a, valkey://b, redis://c", "redlock:redis://a,redis://b,redis://c"),
        ("store", "h:6380,password=a/b?c=,ssl=True,abortConnect=False", "rediss://:x@h:6380/0"),
    ],
)
def test_spellings_with_one_meaning_are_accepted_from_every_source(tmp_path, name, written, canonical):
    expected = configure(f"--{name}={canonical}")
    assert expected[0] == 0
    assert configure(f"--{name}={written}") == expected
    assert configure(**{"HOLDFAST_" + name.upper().replace("-", "_"): written}) == expected
    assert from_file(tmp_path, f"{name}: {written}\n") == expected


@pytest.mark.parametrize("url", ["etcd://h/locks\n", "etcd://h/ ", "zookeeper://h/locks ", "memory:/state\n"])
def test_white_space_that_was_part_of_the_path_is_refused_and_can_be_kept(url):
    code, text = configure(HOLDFAST_STORE=url)
    assert code == 64 and "white space" in text
    assert configure(HOLDFAST_STORE=url + "/")[0] == 0


def test_empty_variables_that_select_the_locks_are_refused_unless_overridden(tmp_path):
    assert "HOLDFAST_STORE is empty" in configure(HOLDFAST_STORE="")[1]
    assert from_file(tmp_path, "store: redis://h", HOLDFAST_STORE="")[0] == 0
    assert "keep the prefix 'holdfast:'" in configure("--store=redis://h", HOLDFAST_REDIS_PREFIX="")[1]
    assert configure("--store=redis://h", "--redis-prefix=", HOLDFAST_REDIS_PREFIX="")[0] == 0


def test_yaml_mistakes_are_named(tmp_path):
    assert "second YAML document" in from_file(tmp_path, "no-grace: true\n---\nstore: redis://h\n")[1]
    assert from_file(tmp_path, "---\nno-grace: true\n---\n")[0] == 0
    assert 'store: "memory:"' in from_file(tmp_path, "store: memory:\n")[1]


@pytest.mark.parametrize("scheme", ["", "redis://", "redis:/", "redis+sentinel://", "etcd://", "zookeeper://"])
@pytest.mark.parametrize(
    "rest", ["u:SECRET?x@h", "u:1?SECRET=@h", "u:SECRET@h:x", "h,password=SECRET", "h/m?sentinel_password=a&SECRET"]
)
def test_passwords_in_malformed_urls_are_not_shown(scheme, rest):
    for flag in ("--store=", "--listen=", ""):
        assert "SECRET" not in configure(flag + scheme + rest)[1].upper()
