# SPDX-License-Identifier: Apache-2.0
"""The manual's links resolve, its commands work, and its references match the programs."""

import fnmatch
import os
import pathlib
import re
import shlex
import subprocess
import sys

import pytest

from framework.daemon import BIN, Daemon
from framework.waiting import TIMEOUT, until

ROOT = pathlib.Path(__file__).resolve().parents[3]
PROGRAMS = os.path.abspath(BIN)
MANUAL = [*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md")]
FENCE = re.compile(r"^```(\w*)\n(.*?)^```", re.MULTILINE | re.DOTALL)
GENERATED = re.compile(r"node_modules|target|__pycache__")
GENERATED_AT_ROOT = re.compile(r"\.git|\.deps|build(-\w+)?")
TOP_FOLDERS = r"\.ci|client|cmake|deploy|docs|examples|packaging|proto|scripts|server|src|tests"
# Below a top folder, or with a final slash, or with the extension of a source file.
PATH = re.compile(rf"(?=[\w.*][\w./*-]*$)(({TOP_FOLDERS})/.*|.*/|.*\w\.(h|cc|c|lua|proto|py|pml|go|java|m?js|ts|cmake|md|json|ya?ml|toml|xml|txt))")
# Build output, installed files, placeholders, and a source file of hiredis.
NOT_IN_REPOSITORY = re.compile(r"(build(-\w+)?|\.deps|bin|lib|share)/|.*(NAME|LANG|X\.Y\.Z)|ssl\.c$")


def pages():
    for folder, children, files in os.walk(ROOT):
        children[:] = [name for name in children if not re.match(r"\.|build|node_modules|target|dist", name)]
        yield from (pathlib.Path(folder, name) for name in files if name.endswith(".md"))


def text_of(page):
    return (ROOT / page).read_text(encoding="utf-8")


def blocks(page, language):
    return [code for kind, code in FENCE.findall(text_of(page)) if kind == language]


def commands(page, program):
    lines = "".join(blocks(page, "sh")).replace("\\\n", "").replace("build/bin/", "").splitlines()
    return [line for line in lines if line.startswith(program + " ")]


def links(page):
    for link in re.findall(r"\]\(([^)\s]+)\)", FENCE.sub("", text_of(page))):
        if "://" not in link:
            path, _, anchor = link.partition("#")
            yield (page.parent / path).resolve() if path else page, anchor


def anchors(page):
    headings = re.findall(r"^#+ (.*)", FENCE.sub("", text_of(page)), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def broken_links(page):
    return [(path, anchor) for path, anchor in links(page) if not path.exists() or (anchor and anchor not in anchors(path))]


def source_files():
    """Paths from the root. An unpacked source archive has no git, so the tree is walked."""
    for folder, children, files in os.walk(ROOT):
        children[:] = [name for name in children if not (GENERATED_AT_ROOT if folder == str(ROOT) else GENERATED).fullmatch(name)]
        yield from (pathlib.Path(folder, name).relative_to(ROOT).as_posix() for name in files)


def missing_paths(text, files):
    """The paths in code spans that name nothing in `files`. A path may leave out its leading folders, and may be a glob."""
    spans = re.findall(r"`([^`\n]+)`", FENCE.sub("", text))
    paths = {word for span in spans for word in span.split() if PATH.fullmatch(word) and not NOT_IN_REPOSITORY.match(word)}
    names = [f"/{file}/" for file in files]
    return sorted(path for path in paths if not fnmatch.filter(names, f"*/{path.strip('/')}/*"))


def shell(command, folder, address=""):
    env = {**os.environ, "PATH": f"{PROGRAMS}:{os.environ['PATH']}", "HOLDFAST_ADDRESS": address}
    return subprocess.check_output(["sh", "-ec", command], cwd=folder, env=env, text=True, timeout=60)


def bash_example(page, containing):
    (example,) = (code for code in blocks(page, "bash") if containing in code)
    return example


@pytest.fixture
def store(memory):
    return memory


def test_a_missing_file_or_heading_is_a_broken_link(tmp_path):
    page = tmp_path / "a.md"
    page.write_text("# The `top`\n[a](#the-top) [b](#bottom) [c](c.md)")
    assert broken_links(page) == [(page, "bottom"), (tmp_path / "c.md", "")]


def test_all_links_resolve():
    assert {page: broken for page in pages() if (broken := broken_links(page))} == {}


def test_a_moved_file_or_folder_is_a_missing_path():
    text = "`a.cc`, `old/a.cc`, `new/`, `old/`, `src/new/*.cc`, `src/new/*.h`, `b.cc`, `scripts/run --fast`, `--flag`, `a/b`"
    assert missing_paths(text, ["src/new/a.cc", "src/new/ab.cc"]) == ["b.cc", "old/", "old/a.cc", "scripts/run", "src/new/*.h"]


def test_paths_named_in_readmes_exist():
    files = list(source_files())
    readmes = [file for file in files if file.endswith(("README.md", "CONTRIBUTING.md", "PACKAGE.md"))]
    assert {"README.md", "CONTRIBUTING.md", "tests/dist/README.md"} <= set(readmes)
    assert {page: missing for page in readmes if (missing := missing_paths(text_of(page), files))} == {}


@pytest.mark.parametrize("folder", ["src", "src/engine", "server", "tests"])
def test_a_readme_names_every_subfolder(folder):
    below = [file.removeprefix(f"{folder}/") for file in source_files() if file.startswith(f"{folder}/")]
    subfolders = {path.partition("/")[0] for path in below if "/" in path and not path.startswith(".")}
    assert {name for name in subfolders if f"`{name}/`" not in text_of(f"{folder}/README.md")} == set()


def test_the_path_of_one_acquire_names_real_functions():
    rows = re.findall(r"^\| `([\w/.]+)` \| (`[^|]+`) \|", text_of("docs/internals/architecture.md"), re.MULTILINE)
    assert len(rows) > 10
    named = [(file, function) for file, functions in rows for function in re.findall(r"\w+", functions)]
    assert [(file, name) for file, name in named if not re.search(rf"^\w.*\b{name}\(", text_of(file), re.MULTILINE)] == []


def test_the_index_lists_every_page():
    index = ROOT / "docs/README.md"
    assert index in {path for path, _ in links(ROOT / "README.md")}
    assert set(ROOT.glob("docs/**/*.md")) - {path for path, _ in links(index)} == {index}


def test_make_targets_exist():
    named = {target for page in MANUAL for target in re.findall(r"`make ([a-z0-9-]+)", text_of(page))}
    named |= {command.split()[1] for page in MANUAL for command in commands(page, "make")}
    assert "run" in named
    assert named - set(re.findall(r"^([a-z0-9-]+):", text_of("Makefile"), re.MULTILINE)) == set()


def test_the_references_are_current():
    subprocess.run([sys.executable, ROOT / "scripts/generate_reference.py", "--check"], check=True)


@pytest.mark.parametrize("page", ["README.md", "docs/shell.md"])
def test_shell_examples_run(page, memory, folder):
    with Daemon(memory) as daemon:
        assert re.search(r"fencing token \d+", shell("\n".join(commands(page, "holdfast")), folder, daemon.address))


def test_the_examples_of_lock_types_run(memory, folder):
    with Daemon(memory) as daemon:
        assert "inside both" in shell("\n".join(commands("docs/locking.md", "holdfast")), folder, daemon.address)


def test_a_script_locks_itself(jobs):
    jobs.script("backup", bash_example("docs/shell.md", "HOLDFAST_KEY"))
    assert jobs.run("./backup 'two words'")[:2] == (0, "backing up two words")
    assert jobs.run("holdfast acquire backup >/dev/null; ./backup")[:2] == (124, "")


def test_the_trap_cleans_up_after_a_loss(jobs):
    job = jobs.start(bash_example("docs/shell.md", "export.tmp"))
    until((jobs.folder / "export.tmp").exists, TIMEOUT, "the export begins")
    assert jobs.run("holdfast force-release export")[0] == 0
    assert (job.wait(), list(jobs.folder.glob("export.*"))) == (125, [])


def test_a_script_tells_a_busy_lock_from_an_outage(jobs, daemon):
    example = bash_example("docs/shell.md", "case $?")
    jobs.script("report", "#!/bin/sh\n")
    assert jobs.run(example)[:2] == (0, "done")
    assert jobs.run(f"holdfast acquire report >/dev/null\n{example}") == (0, "another host is running the report", "")
    daemon.kill()
    assert jobs.run(example)[0] == 1


def test_the_example_of_a_shell_test_prints_what_it_says(jobs):
    example = bash_example("docs/shell.md", "holdfastd")
    code, output, _ = jobs.run(example)
    assert (code, re.findall(r"^\w+: \d+$", output, re.MULTILINE)) == (0, re.findall("# prints (.*)", example))


def test_a_lock_lasts_for_the_rest_of_a_script(jobs):
    jobs.script("deploy.sh", "#!/bin/sh\nholdfast inspect deploy\n")
    assert "held by" in jobs.run(bash_example("docs/shell-reference.md", "--fd=9 --wait"))[1]
    assert jobs.run("holdfast run deploy --wait=1m -- true")[0] == 0


def test_the_ci_workflow_runs(jobs):
    (workflow,) = blocks("docs/shell-reference.md", "yaml")
    for name in ("migrate.sh", "deploy.sh"):
        jobs.script(name, "#!/bin/sh\nholdfast run deploy --wait=0 -- true\n[ $? = 124 ]\n")
    results = [jobs.run(f"RUNNER_TEMP=$PWD; {step}") for step in re.findall(r"- run: (.*)", workflow)]
    assert [code for code, _, _ in results] == [0] * 5
    assert results[-1][1] == "released deploy"


def test_store_urls_are_valid(folder):
    examples = [command for page in ROOT.glob("docs/stores/*.md") for command in commands(page, "holdfastd")]
    assert examples
    for command in examples:
        shell(f"{command} --check-config", folder)


def test_the_protoc_example_generates_stubs(tmp_path):
    (tmp_path / "proto").symlink_to(ROOT / "proto")
    shell(blocks("docs/internals/protocol.md", "sh")[0], tmp_path)
    assert (tmp_path / "stubs/holdfast/v1/lock_pb2_grpc.py").exists()


def test_the_documented_redis_permissions_suffice(redis_server, folder):
    redis_server.client.execute_command(*shlex.split(blocks("docs/stores/redis.md", "redis")[0]))
    with Daemon(redis_server.url.replace("://", "://holdfast:PASSWORD@"), "--no-grace") as daemon:
        waiting = ["holdfast acquire busy --lease=500ms", "holdfast run busy --fifo --wait=30s -- true"]
        inspecting = ["holdfast acquire invoices", *commands("docs/troubleshooting.md", "holdfast"), "holdfast force-release invoices --immediate"]
        shell("\n".join(commands("docs/shell.md", "holdfast") + inspecting + waiting), folder, daemon.address)
    assert [denied["object"] for denied in redis_server.client.acl_log() if "config" not in denied["object"]] == []


def test_the_security_examples_work(memory, folder):
    setup, usage = blocks("docs/security.md", "sh")[:2]
    assert "valid" in shell(setup, folder)
    with Daemon(memory, f"--policy={folder}/policy.yaml") as daemon:
        assert shell(f"set +e\n{usage}echo $?", folder, daemon.address).endswith("allowed\n77\n")
    pathlib.Path(folder, "policy.yaml").write_text(blocks("docs/security.md", "yaml")[0])
    assert "valid" in shell("holdfastd --policy=policy.yaml --check-policy", folder)
