# SPDX-License-Identifier: Apache-2.0
"""What CI skips on a machine that lacks an ecosystem.

The real scripts run in a scratch tree whose builds and linters are stubs. The real pip, Go and Maven, where they are
installed, ask a registry on loopback.
"""

import contextlib
import functools
import http.server
import os
import pathlib
import runpy
import shutil
import socket
import subprocess
import sys
import threading
import zipfile

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[2]
JAVA_PROBLEM = runpy.run_path(ROOT / "scripts/ecosystems.py")["check_java"]()
INSTALLED = {"python": True, "go": shutil.which("go"), "java": not JAVA_PROBLEM}
PYTHON_LINTERS = "scripts/lint_scripts.py python"
ECOSYSTEMS = (sys.executable, "scripts/ecosystems.py")
each_installed = pytest.mark.parametrize("language", [
    pytest.param(language, marks=pytest.mark.skipif(not found, reason="its toolchain is not installed"))
    for language, found in INSTALLED.items()
])


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


class Tree:
    def __init__(self, root, registry):
        self.root = root
        for script in (".ci/run", "scripts/lint", "scripts/lint_scripts.py", "scripts/ecosystems.py", "tests/clients/run"):
            (root / script).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / script, root / script)
        for stub in ("install-deps", "build-hiredis", "build", "tidy"):
            self.stub(f"scripts/{stub}")
        self.stub("scripts/python", f'[ "$*" = "{PYTHON_LINTERS}" ] && echo ruff >>{root}/ran || exec "{sys.executable}" "$@"')
        for stub in ("bin/shellcheck", "bin/luacheck", "bin/phpcs", "bin/rubocop", "bin/protoc", "bin/cmake", "bin/git",
                     ".deps/buf/node_modules/.bin/buf", "tests/console/task"):
            self.stub(stub)
        for language in ("python", "go", "java", "node"):
            self.stub(f"tests/clients/{language}/task")
        self.stub("bin/make", "case $1 in build) exec scripts/build;; test*) exec tests/clients/run;; esac")
        for empty in (".lint-exempt", "tests/unit/layout_test.py", "tests/upgrade/previous-release"):
            write(root / empty, "")
        write(root / "tests/clients/suite_test.py", "import os\ndef test(): open('../../ran', 'a').write(f'suite {os.environ[\"LANGS\"]}\\n')")
        write(root / "tests/clients/tasks_test.py", "def test(): pass")
        self.use(registry)

    def stub(self, path, body=""):
        write(self.root / path, f'#!/bin/sh\necho "{path} $1" >>{self.root}/ran\n{body}\n')
        (self.root / path).chmod(0o755)

    def use(self, registry):
        mirror = f"<mirror><id>test</id><mirrorOf>*</mirrorOf><url>{registry}</url></mirror>"
        write(self.root / ".m2/settings.xml", f"<settings><mirrors>{mirror}</mirrors></settings>")
        self.env = {
            "PATH": f"{self.root}/bin:{os.environ['PATH']}", "HOME": str(self.root), "HOLDFAST_BIN": str(self.root),
            "PIP_CONFIG_FILE": os.devnull, "PIP_INDEX_URL": registry, "GOPROXY": registry, "GOSUMDB": "off",
            "MAVEN_OPTS": f"-Duser.home={self.root} -XX:TieredStopAtLevel=1", "MAVEN_SKIP_RC": "1",
        }

    def go_is(self, script):
        """Leaves only Go to be probed, and replaces its client."""
        self.stub("bin/go", script)
        self.env["LANGS"] = "python java"

    def run(self, *command, **env):
        (self.root / "ran").write_text("")
        done = subprocess.run(command, cwd=self.root, env=self.env | env, text=True, timeout=200, check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.ran = (self.root / "ran").read_text().splitlines()
        return done.returncode, done.stdout.splitlines()


@pytest.fixture
def tree(tmp_path):
    with socket.socket() as closed:  # bound but not listening, so that nobody else gets the port
        closed.bind(("127.0.0.1", 0))
        yield Tree(tmp_path, f"http://127.0.0.1:{closed.getsockname()[1]}")


@contextlib.contextmanager
def serving(folder):
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=folder)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def publish(folder):
    """Stand-ins for the three packages that are asked for."""
    (folder / "six").mkdir(parents=True)
    with zipfile.ZipFile(folder / "six/six-1.16.0-py3-none-any.whl", "w") as wheel:
        wheel.writestr("six-1.16.0.dist-info/METADATA", "Metadata-Version: 2.1\nName: six\nVersion: 1.16.0\n")
        wheel.writestr("six-1.16.0.dist-info/WHEEL", "Wheel-Version: 1.0\n")
    module = "github.com/google/uuid"
    write(folder / module / "@v/v1.6.0.info", '{"Version": "v1.6.0"}')
    write(folder / module / "@v/v1.6.0.mod", f"module {module}\n")
    with zipfile.ZipFile(folder / module / "@v/v1.6.0.zip", "w") as archive:
        archive.writestr(f"{module}@v1.6.0/go.mod", f"module {module}\n")
    write(folder / "org/apache/apache/33/apache-33.pom", "<project><modelVersion>4.0.0</modelVersion><groupId>org.apache</groupId>"
          "<artifactId>apache</artifactId><version>33</version><packaging>pom</packaging></project>")


def test_ci_passes_without_the_registries_and_ends_with_what_it_skipped(tree):
    status, lines = tree.run(".ci/run")
    assert status == 0, lines
    assert [line.split(": ")[1] for line in lines[-7:]] == [
        "tests of go", "tests of java", "tests of python",
        "ruff and mypy on scripts and tests", "linters of go", "linters of java", "linters of python",
    ]
    missing = {"go": "cannot be found or installed", "java": JAVA_PROBLEM}
    for line, language, registry in zip(lines[-3:], ("go", "java", "python"), ("the Go module proxy", "Maven Central", "PyPI"), strict=True):
        assert (f"{registry} cannot be reached" if INSTALLED[language] else missing[language]) in line
    assert [line for line in tree.ran if line.startswith("bin/make")] == ["bin/make build", "bin/make test", "bin/make test-extended"]
    assert {"bin/shellcheck --external-sources", "tests/clients/node/task lint", "tests/console/task lint", "suite node"} <= set(tree.ran)
    assert not [line for line in tree.ran if line.startswith(("ruff", *(f"tests/clients/{name}/" for name in INSTALLED)))]


@each_installed
def test_a_registry_is_reachable_once_it_delivers(tree, language):
    folder = tree.root / "registry"
    publish(folder)
    with serving(folder / "missing") as refusing, serving(folder) as delivering:
        tree.use(delivering)
        assert tree.run(*ECOSYSTEMS, language) == (0, [])
        tree.use(refusing)
        status, lines = tree.run(*ECOSYSTEMS, language, PIP_FIND_LINKS=str(folder / "six"))
        assert status == 0 and "cannot be reached" in lines[0], lines


@pytest.mark.parametrize("command", [["tests/clients/run"], ["scripts/lint", "clients"]])
def test_a_language_in_langs_is_mandatory(tree, command):
    tree.go_is("echo 'go: github.com/google/uuid@v1.6.0: connection refused'; exit 1")
    tree.stub("tests/clients/go/task", "exit 1")
    assert tree.run(*command)[0] == 0
    assert tree.run(*command, LANGS="python java go")[0] == 1
    status, lines = tree.run(*command, LANGS="golang")
    assert status == 1 and "unknown language 'golang'" in lines[0]


def test_a_language_that_is_an_argument_is_mandatory(tree):
    assert tree.run("tests/clients/run", "go")[0] == 0
    assert "suite go" in tree.ran


@pytest.mark.parametrize("broken", ["tests/clients/go/task", "tests/clients/suite_test.py", "bin/go", "bin/shellcheck", "bin/luacheck",
                                    "scripts/tidy"])
def test_any_other_failure_stays_a_failure(tree, broken):
    tree.go_is("")
    assert tree.run(".ci/run")[0] == 0
    tree.stub(broken, "exit 1")
    status, lines = tree.run(".ci/run")
    assert status != 0 and lines[-1].startswith("ci: failed in: ")
    assert not [line for line in lines if line.startswith("skipped: ")]


@pytest.mark.parametrize(("script", "status", "skipped"), [
    ("true", 0, False), ("exit 69", 0, True), ("echo Download error >&2; exit 1", 0, True), ("echo no such version >&2; exit 1", 1, False)])
def test_dotnet_is_skipped_only_if_no_sdk_can_be_downloaded(tree, script, status, skipped):
    tree.stub("scripts/dotnet", script)
    found, lines = tree.run(*ECOSYSTEMS, "dotnet")
    assert (found, any(line.startswith("dotnet: ") for line in lines)) == (status, skipped)


def test_a_missing_toolchain_is_a_skip_unless_its_installation_fails(tree):
    tree.stub("scripts/install-deps", "exit 69")
    assert tree.run(*ECOSYSTEMS, "go", "java", PATH="/missing") == (
        0, ["go: go cannot be found or installed", "java: javac and mvn cannot be found; install JDK 25 and Maven 3.10"])
    assert tree.ran == ["scripts/install-deps go"]
    tree.stub("scripts/install-deps", "exit 100")
    assert tree.run(*ECOSYSTEMS, "go", PATH="/missing")[0] == 1


@pytest.mark.parametrize(("javac", "maven", "reasons"), [
    ("25", "3.10.0", []),
    ("26-ea", "4.0.0-rc-5", []),
    ("21.0.9", "3.10.0", ["java: javac is version 21.0.9, but the library needs 25 or later"]),
    ("25.0.1", "3.9.9", ["java: mvn is version 3.9.9, but the library needs 3.10 or later"]),
])
def test_java_is_skipped_if_its_tools_are_too_old(tree, javac, maven, reasons):
    tree.stub("bin/javac", f"echo javac {javac}")
    tree.stub("bin/mvn", f"echo Apache Maven {maven}")
    assert tree.run(*ECOSYSTEMS, "java") == (0, reasons)


def test_a_silent_registry_is_unreachable(tree):
    tree.go_is("sleep 600")
    program = "import ecosystems; ecosystems.TIMEOUT_SECONDS = 0.1; ecosystems.main(['go'])"
    assert tree.run(sys.executable, "-c", program, PYTHONPATH="scripts") == (
        0, ["go: the Go module proxy cannot be reached (no response in 0.1 s)"])


@pytest.mark.parametrize("language", ["node", "java"])  # one runs beside the suite, the other after it
def test_a_failing_task_fails_the_run(tree, language):
    write(tree.root / "tests/clients/tasks_test.py", f"import os\ndef test(): assert os.environ['LANGS'] != '{language}'")
    status, lines = tree.run("tests/clients/run", "node", "java")
    assert status == 1
    assert sorted(line.split(" in ")[0] for line in lines if line.startswith("1 ")) == ["1 failed", "1 passed", "1 passed"]


def test_a_failing_build_fails_ci(tree):
    tree.go_is("")
    tree.stub("scripts/build", "exit 3")
    status, lines = tree.run(".ci/run")
    assert (status, lines[-1]) == (3, "ci: failed in: make build")
