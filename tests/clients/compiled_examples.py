# SPDX-License-Identifier: Apache-2.0
"""compiled_examples.py go|java|cpp|dotnet: installs a library outside the checkout and runs the examples of its two pages.

README.md has a whole program, which first_example.py checks. The examples in REFERENCE.md are function bodies that are
given a client, and each that takes a lock must print its fencing token. An example under "Testing" is a file of tests.
"""

import http.client
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
# For long compilations, which must not delay tests that measure time. Examples have timeouts, so they run without it.
LOW_PRIORITY = "renice 10 $$ >/dev/null || true\n"


def blocks(page, language, testing=False):
    """The page's code blocks outside its "Testing" section, or inside it."""
    sections = (ROOT / page).read_text(encoding="utf-8").split("\n## ")
    text = "\n".join(section for section in sections if section.startswith("Testing\n") == testing)
    return re.findall(rf"^```{language}\n(.*?)^```", text, re.MULTILINE | re.DOTALL)


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text, encoding="utf-8")


def shell(script, folder, **env):
    env = {**os.environ, "HOLDFAST": str(ROOT), **env}
    done = subprocess.run(["bash", "-ec", script], cwd=folder, env=env, text=True, stdout=subprocess.PIPE, check=False)
    assert done.returncode == 0, f"{script}\n{done.stdout}"
    return done.stdout


def expect_tokens(command, folder, **env):
    output = shell(command, folder, **env)
    assert re.search(r"fencing token [1-9]\d*", output), f"{command} printed {output!r}"


def run_fragment(body, command, folder):
    (expect_tokens if "fencing token" in body else shell)(command, folder)


def run_first_example(command, folder, **env):
    shell(f'"{sys.executable}" -B "{ROOT}/tests/clients/first_example.py" {command}', folder, **env)


def run_tests(command, folder, **env):
    return shell(f'PATH="$HOLDFAST_BIN:$PATH" {command}', folder, HOLDFAST_TEST_ADDRESS="", HOLDFAST_TEST_BINARY="", **env)


GO_FRAGMENTS = """package main
import ("context"; "errors"; "fmt"; "os"; "time"; "holdfast.example/holdfast")
var examples = map[string]func(context.Context, *holdfast.Client) error{%s}
func main() {
    client, err := holdfast.New(holdfast.Config{})
    if err == nil { err = examples[os.Args[1]](context.Background(), client) }
    if err != nil { panic(err) }
}"""


def go(folder):
    page, reference = "client/go/README.md", "client/go/REFERENCE.md"
    fragments = blocks(reference, "go")
    repository = folder / "holdfast.git"
    shutil.copytree(ROOT / "client/go", repository / "client/go")
    shell("git init -qb main; git add .; git -c user.name=test -c user.email=test@example.org commit -qm test", repository)
    env = {
        "HOLDFAST": str(repository), "REPO": "git.example/holdfast.git", "GIT_ALLOW_PROTOCOL": "file:https",
        "GIT_CONFIG_COUNT": "1", "GIT_CONFIG_KEY_0": f"url.file://{folder}/.insteadOf", "GIT_CONFIG_VALUE_0": "https://git.example/",
    }
    for number, install in enumerate(blocks(page, "sh") + blocks(reference, "sh")):
        app = folder / f"app{number}"
        write(app / "main.go", *blocks(page, "go"))
        shell(f"go mod init app\n{install}\ngo build", app, **env)
        run_first_example("./app", app)
    bodies = (f'"{i}": func(ctx context.Context, client *holdfast.Client) error {{\n{body}}},' for i, body in enumerate(fragments))
    write(app / "main.go", GO_FRAGMENTS % "".join(bodies))
    shell("go build", app, **env)
    for i, body in enumerate(fragments):
        run_fragment(body, f"./app {i}", app)
    write(app / "main_test.go", *blocks(page, "go", testing=True))
    write(app / "fake_test.go", *blocks(reference, "go", testing=True))
    assert run_tests("go test -v -vet=off", app, **env).count("--- PASS") == 3
    page = "client/go/holdfastgocron/README.md"
    write(folder / "cron/main.go", *blocks(page, "go"))
    expect_tokens(f"go mod init app\n{blocks(page, 'sh')[0]}\ngo run .", folder / "cron", **env)


JAVA_POM = """<project><modelVersion>4.0.0</modelVersion><groupId>app</groupId><artifactId>app</artifactId><version>1</version>
<dependencies>%s</dependencies></project>"""
JAVA_TEST_DEPENDENCIES = "".join(
    f"<dependency><groupId>{group}</groupId><artifactId>{artifact}</artifactId><version>{version}</version></dependency>"
    for group, artifact, version in [
        ("org.junit.jupiter", "junit-jupiter", "5.11.4"),  # older than the extension's own
        ("org.junit.platform", "junit-platform-console", "1.11.4"),
        ("org.mockito", "mockito-subclass", "5.24.0"),
    ]
)
JAVA_FRAGMENTS = """import example.holdfast.*; import example.holdfast.shedlock.*;
import java.time.*; import net.javacrumbs.shedlock.core.*;
class Fragments {
  public static void main(String[] args) throws Exception { try (HoldfastClient client = HoldfastClient.create()) { %s } }
}"""

JAVA_GENERATED = """import holdfast.v1.*;
class Generated {
  public static void main(String[] args) {
    var channel = io.grpc.ManagedChannelBuilder.forTarget(System.getenv("HOLDFAST_ADDRESS")).usePlaintext().build();
    LockServiceGrpc.newBlockingStub(channel).whoAmI(Lock.WhoAmIRequest.getDefaultInstance());
  }
}"""
JAVA_ALONE = """class Alone {
  public static void main(String[] args) throws Exception {
    System.out.println("fencing token " + example.holdfast.HoldfastClient.create().withLock("alone", lock -> lock.token()));
  }
}"""


def java(folder):
    page, reference = "client/java/README.md", "client/java/REFERENCE.md"
    fragments = blocks(reference, "java")
    dependency = blocks(page, "xml")[0]
    ours = "".join(dependency.replace("holdfast-client", f"holdfast-{name}") for name in ("client", "shedlock", "junit"))
    write(folder / "pom.xml", JAVA_POM % (ours + JAVA_TEST_DEPENDENCIES))
    write(folder / "Main.java", *blocks(page, "java"))
    write(folder / "Fragments.java", JAVA_FRAGMENTS % "".join(f'{{\n{body}}} System.out.println("---");' for body in fragments))
    shell(blocks(page, "sh")[0], folder)
    shell("mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies -DoutputDirectory=lib", folder)
    run = "java -XX:TieredStopAtLevel=1 -cp 'lib/*' "
    run_first_example(run + "Main.java", folder)
    for body, output in zip(fragments, shell(run + "Fragments.java", folder).split("---")[:-1], strict=True):
        assert ("fencing token" in body) == ("fencing token" in output), output
    write(folder / "ReportTest.java", *blocks(page, "java", testing=True))
    write(folder / "ShippingTest.java", *blocks(reference, "java", testing=True))
    shell("javac -J-XX:TieredStopAtLevel=1 -cp 'lib/*' -d lib ReportTest.java ShippingTest.java", folder)
    launcher = "org.junit.platform.console.ConsoleLauncher execute -cp lib -c ReportTest -c ShippingTest"
    assert " 3 tests successful" in run_tests(run + launcher, folder)
    write(folder / "Generated.java", JAVA_GENERATED)
    shell(run + "Generated.java", folder)
    # Without gRPC, and in one folder as in a jar that an application has packed without merging anything.
    shell("mkdir packed; cd packed; for jar in ../lib/holdfast-client-* ../lib/slf4j-api-*; do jar xf $jar; done", folder)
    shared = [path for path in (folder / "packed").rglob("*.class") if not re.search("/(example/holdfast|org/slf4j)/|module-info", str(path))]
    assert not shared, f"these could clash with the application's classes: {shared[:10]}"
    write(folder / "Alone.java", JAVA_ALONE)
    expect_tokens("java -XX:TieredStopAtLevel=1 -cp packed Alone.java", folder)


CPP_PROJECT = """cmake_minimum_required(VERSION 4.4)
project(app)
add_executable(app main.cc)
%s
add_executable(fragments fragments.cc)
target_link_libraries(fragments holdfast::holdfast)
find_package(GTest REQUIRED)
add_executable(tests tests.cc mocks.cc)
target_link_libraries(tests holdfast::testing GTest::gmock_main)"""
CPP_FRAGMENTS = """#include <holdfast/lock_client.h>
#include <iostream>
#if defined(GOOGLE_PROTOBUF_VERSION) || defined(GPR_PLATFORM_STRING)
#error the public headers include protobuf or gRPC
#endif
absl::Status (*examples[])(holdfast::LockClient&) = {%s};
int main(int, char** argv) {
  auto client = holdfast::LockClient::Create();
  return !examples[std::stoi(argv[1])](client.value()).ok();
}"""


def cpp(folder):
    page, reference = "client/cpp/README.md", "client/cpp/REFERENCE.md"
    fragments = blocks(reference, "cpp")
    env = {"PREFIX": str(folder / "prefix"), "CMAKE_BUILD_TYPE": "None", "CMAKE_GENERATOR": "Ninja"}
    shell(LOW_PRIORITY + blocks(page, "sh")[0], folder, **env)
    cache = (folder / "holdfast-build/CMakeCache.txt").read_text(encoding="utf-8")
    assert not re.search("hiredis|zookeeper|lmdb|libuv|spdlog|GTest", cache)
    shutil.rmtree(folder / "holdfast-build")
    write(folder / "CMakeLists.txt", CPP_PROJECT % blocks(page, "cmake")[0])
    write(folder / "main.cc", *blocks(page, "cpp"))
    write(folder / "fragments.cc", CPP_FRAGMENTS % ",".join(f"[](holdfast::LockClient& client) {{\n{body}}}" for body in fragments))
    write(folder / "tests.cc", *blocks(page, "cpp", testing=True))
    write(folder / "mocks.cc", *blocks(reference, "cpp", testing=True))
    shell('cmake -B out -DCMAKE_PREFIX_PATH="$PREFIX"; cmake --build out', folder, **env)
    run_first_example("out/app", folder)
    for i, body in enumerate(fragments):
        run_fragment(body, f"out/fragments {i}", folder)
    assert "[  PASSED  ] 3 tests" in run_tests("out/tests", folder)
    # As a subproject. Compiling the library again would show nothing new, so only the application is compiled.
    write(folder / "CMakeLists.txt", CPP_PROJECT % f"add_subdirectory({ROOT} holdfast)\ntarget_link_libraries(app PRIVATE holdfast::holdfast)")
    shell("cmake -B sub; cmake --build sub --target CMakeFiles/app.dir/main.cc.o", folder, **env)


DOTNET_PROJECT = """<Project Sdk="Microsoft.NET.Sdk.Web"><PropertyGroup><TargetFramework>net10.0</TargetFramework>
<Nullable>enable</Nullable><ImplicitUsings>enable</ImplicitUsings><TreatWarningsAsErrors>true</TreatWarningsAsErrors>
<UseAppHost>false</UseAppHost></PropertyGroup></Project>"""


def dotnet_program(examples):
    """One program, whose first argument selects the example, because each compilation takes seconds."""
    usings, cases, classes = set(), "", ""
    for number, example in enumerate(examples):
        head, body, tail = re.fullmatch(r"((?:using [\w.]+;\n)*)(.*?)(\nclass .*|)", example, re.DOTALL).groups()
        usings.update(head.splitlines())
        client = "" if head else "await using var locks = new HoldfastClient();"
        cases += f'if (args[0] == "{number}") {{ {client}\n{body}}}\n'
        classes += tail
    return "\n".join([*usings, cases, classes])


def run_web_example(command, folder, serves_orders):
    with subprocess.Popen(["timeout", "300", *command, "--urls=http://127.0.0.1:0"], cwd=folder, stdout=subprocess.PIPE, text=True) as app:
        try:
            wanted = r"listening on: http://(\S+)" if serves_orders else "fencing token [1-9]"
            found = next(match for line in app.stdout if (match := re.search(wanted, line)))
            if serves_orders:
                connection = http.client.HTTPConnection(found[1], timeout=60)
                connection.request("POST", "/orders/1")
                assert re.search(b"fencing token [1-9]", connection.getresponse().read())
        finally:
            app.terminate()
            app.communicate()


def dotnet(folder):
    page = "client/dotnet/README.md"
    (program,), (test,) = blocks(page, "csharp"), blocks(page, "csharp", testing=True)
    examples = blocks("client/dotnet/REFERENCE.md", "csharp")
    write(folder / "app.csproj", DOTNET_PROJECT)
    write(folder / "nuget.config", "<configuration><packageSources><clear/></packageSources></configuration>")
    write(folder / "Program.cs", dotnet_program([*examples, test, program]))
    sdk = '"$HOLDFAST/scripts/dotnet"'
    (install,) = blocks(page, "sh")
    add_hosting = install.splitlines()[-1].replace("Holdfast", "Holdfast.Hosting")
    shell(f'{LOW_PRIORITY}dotnet() {{ {sdk} "$@"; }}\n{install}{add_hosting}\ndotnet build -o out', folder,
          NUGET_PACKAGES=str(folder / ".cache"), RunAnalyzers="false")
    run_first_example(f"{sdk} out/app.dll {len(examples) + 1}", folder)
    for number, example in enumerate(examples):
        if "app.Run()" in example:
            run_web_example([ROOT / "scripts/dotnet", "out/app.dll", str(number)], folder, "/orders/" in example)
        else:
            run_fragment(example, f"{sdk} out/app.dll {number}", folder)
    assert run_tests(f"{sdk} out/app.dll {len(examples)}", folder).split() == ["True", "Forced"]


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="holdfast-") as scratch:
        {"go": go, "java": java, "cpp": cpp, "dotnet": dotnet}[sys.argv[1]](pathlib.Path(scratch))
