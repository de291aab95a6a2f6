# SPDX-License-Identifier: Apache-2.0
"""Reads the source tree for what the compiler cannot refuse.

Floors include only what lies below them, link only what is listed here, take time only from the clock,
and say their licence. Each rule carries an offending line of its own, which must be caught before
the rule is believed about the tree.
"""

import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]

# (files that it is about, files that it is not about, what no line may match, why, a line that does)
INCLUDES = [
    (r"src/", None, r'"(server|client|tests)/', "src/ lies below server/, client/ and tests/",
     'src/base/a.h: #include "server/config/options.h"'),
    (r"src/base/", None, r'"src/(engine|store)/', "base is the lowest floor",
     'src/base/a.h: #include "src/store/store.h"'),
    (r"src/engine/", None, r'"src/store/', "the engine knows no store; shared types lie in src/base/",
     'src/engine/a.cc: #include "src/store/store.h"'),
    (r"src/store/", None, r'"src/engine/', "a store knows no engine",
     'src/store/memory/a.cc: #include "src/engine/engine.h"'),
    (r"src/store/memory/", None, r'"src/store/(redis|redlock)/', "a store knows no other store",
     'src/store/memory/a.cc: #include "src/store/redis/scripts.h"'),
    (r"src/store/redis/", None, r'"src/store/(memory|redlock)/', "a store knows no other store",
     'src/store/redis/a.cc: #include "src/store/memory/memory_store.h"'),
    (r"src/store/redis/(failover/(recovery|standing|recent_changes|reclaim_progress)"
     r"|cluster/(cluster_recovery|topology|node_state|shard|slot_history|layout))\.", None,
     r"<(uv\.h|hiredis)|_timer\.h|/(connection|async_socket|handshake|pipeline|recovery_driver|node|cluster_(node|store))\.h",
     "the failover state machines have no sockets or timers",
     'src/store/redis/failover/recovery.h: #include "src/store/redis/net/connection.h"'),
    (r"src/store/etcd/", None, r'"src/store/(memory|redis|redlock|table)/', "a store knows no other store",
     'src/store/etcd/a.cc: #include "src/store/redis/uv_timer.h"'),
    (r"src/store/redlock/", None, r'"src/store/(memory|redis)/', "a Redlock's servers are any stores",
     'src/store/redlock/a.cc: #include "src/store/redis/redis_store.h"'),
    (r"src/(base|engine)/", None,
     r"<(grpc|google/protobuf|hiredis|spdlog|uv\.h|thread|mutex|shared_mutex|condition_variable|future"
     r"|random|fstream|filesystem)|absl/(synchronization|random)/",
     "base and engine have no sockets, threads, locks, chance or files",
     "src/engine/a.cc: #include <mutex>"),
    (r"src/", None, r"<spdlog|\"holdfast/v1/",
     "the contract's generated code stays in server/, client/ and tests/",
     'src/store/redis/a.cc: #include "holdfast/v1/lock.pb.h"'),
    (r"src/", r"src/store/etcd/", r"<(grpc|google/protobuf)",
     "of the stores only etcd's speaks gRPC",
     "src/store/redis/a.cc: #include <grpcpp/channel.h>"),
    (r"", r"src/store/((memory/record|versioned/(news|state))_codec\.cc|etcd/)", r'"src/.*\.pb\.h"',
     "what is written down is known to its codec only",
     'src/store/memory/memory_store.cc: #include "src/store/memory/record.pb.h"'),
    (r"", r"(src/store/redis|tests/bench|tests/unit/store_redis|tests/differential|tests/failover|tests/fuzz)/", r"[<\"]hiredis",
     "only the Redis store speaks Redis, the tests of its scripts, and the benchmark's floor",
     "server/main.cc: #include <hiredis/async.h>"),
    (r"", r"src/store/zookeeper/", r"[<\"]zookeeper/", "only the ZooKeeper store speaks ZooKeeper",
     "server/main.cc: #include <zookeeper/zookeeper.h>"),
    (r"", r"src/store/postgres/", r"<libpq", "only the PostgreSQL store speaks PostgreSQL",
     "server/main.cc: #include <libpq-fe.h>"),
    (r"src/store/postgres/", None, r'"src/store/(?!versioned/(record_service|news_codec)\.h|postgres/|\w+\.h)',
     "a service knows no store, and of the one above it the interface only",
     'src/store/postgres/a.cc: #include "src/store/versioned/versioned_store.h"'),
    (r"src/store/zookeeper/", None, r'"src/store/(?!versioned/(record_service|audience)\.h|zookeeper/|\w+\.h)',
     "a service knows no store, and of the one above it the interface only",
     'src/store/zookeeper/a.cc: #include "src/store/versioned/versioned_store.h"'),
    (r"server/session/", None,
     r"<(grpc|thread|mutex|atomic|random)|absl/(synchronization|random|hash)/"
     r'|"server/(?!session/|codec/(convert|bad_command)\.h|config/connection_limits\.h)',
     "the handshake has no gRPC, threads, locks or random source, so that the simulator can run it",
     'server/session/a.cc: #include "server/process/random_ids.h"'),
    (r"server/(http|metrics|admin)/", None, r'"server/grpc/', "what the APIs share lies in server/front/ and server/hold/",
     'server/http/a.cc: #include "server/grpc/connections.h"'),
    (r"server/", None, r'"client/', "the server knows no client",
     'server/main.cc: #include "client/lib/client.h"'),
    (r"server/", r"server/config/store_factory\.cc", r'"src/store/\w+/',
     "only server/config/store_factory.cc knows which stores there are",
     'server/main.cc: #include "src/store/memory/memory_store.h"'),
    (r"client/", None, r'"(server|src/(engine|store))/',
     "a client sees the contract and src/base/ only",
     'client/cli/main.cc: #include "src/engine/engine.h"'),
    (r"client/(cli|lib)/", None, r'"(client/cpp/|holdfast/(?!v1/))',
     "what the CLI shares with the C++ library lies in client/lib/",
     'client/cli/main.cc: #include "client/cpp/failures.h"'),
]

CALLS = [
    (r"", None, r"\b(sleep_for|sleep_until|SleepFor|usleep|nanosleep)\b",
     "nothing waits for time to pass: wait for the event, or step a clock",
     "tests/sim/a.cc: std::this_thread::sleep_for(d);"),
    (r"", r"src/base/clock\w*\.cc",
     r"\babsl::Now\b|_clock::now\b|\b(clock_gettime|gettimeofday)\b|\btime\((nullptr|NULL|0)\)",
     "time comes from src/base/clock.h",
     "server/main.cc: auto t = std::chrono::steady_clock::now();"),
]

# What each library of ours may link. Packages are listed too: a new one is a decision.
EDGES = {
    "holdfast_base": "absl::flat_hash_map absl::status absl::statusor absl::strings absl::time"
                     " OpenSSL::SSL OpenSSL::Crypto",
    "holdfast_engine": "holdfast_base",
    "holdfast_store": "holdfast_base PkgConfig::libuv",
    "holdfast_store_table": "holdfast_base",
    "holdfast_store_memory": "holdfast_store_table holdfast_store holdfast_base protobuf::libprotobuf lmdb PkgConfig::libuv"
                             " nlohmann_json::nlohmann_json",
    "holdfast_store_versioned": "holdfast_store_table holdfast_store holdfast_base protobuf::libprotobuf"
                                " PkgConfig::libuv",
    "holdfast_store_redis": "holdfast_store holdfast_base hiredis PkgConfig::libuv",
    "holdfast_lua_linker": "absl::strings",
    "holdfast_store_redlock": "holdfast_store holdfast_base PkgConfig::libuv",
    "holdfast_store_zookeeper": "holdfast_store_versioned holdfast_store holdfast_base zookeeper PkgConfig::libuv",
    "holdfast_store_etcd": "holdfast_store_versioned holdfast_store holdfast_base gRPC::grpc++ protobuf::libprotobuf"
                           " PkgConfig::libuv",
    "holdfast_store_postgres": "holdfast_store_versioned holdfast_store holdfast_base PkgConfig::libpq PkgConfig::libuv",
    "holdfast_codec": "holdfast_engine holdfast_proto holdfast_base gRPC::grpc++",
    "holdfast_session": "holdfast_codec holdfast_engine holdfast_proto holdfast_base",
    "holdfast_server": "holdfast_session holdfast_codec holdfast_engine holdfast_store holdfast_store_memory holdfast_store_redis"
                       " absl::failure_signal_handler absl::stacktrace ${CMAKE_DL_LIBS}"
                       " holdfast_store_redlock holdfast_store_versioned holdfast_store_zookeeper holdfast_store_etcd"
                       " holdfast_store_postgres holdfast_proto holdfast_base gRPC::grpc++"
                       " spdlog::spdlog CLI11::CLI11 yaml-cpp::yaml-cpp nlohmann_json::nlohmann_json"
                       " PkgConfig::libuv admin_libraries http_libraries holdfast_version",
    "holdfast_client": "holdfast_proto holdfast_base gRPC::grpc++",
    "holdfast_lock": "holdfast_client",
    "holdfast_testing": "holdfast_lock holdfast_client",
    "holdfast_cli": "holdfast_client holdfast_base holdfast_version CLI11::CLI11 nlohmann_json::nlohmann_json",
}

# The subfolders of a component, lowest first; "." is the component's own folder. Each includes only itself and earlier ones.
LAYERS = {
    "src/engine": "api telemetry support records core holding waiting requests multikey observe session lifecycle .",
    "src/store/redis": "net sentinel protocol diagnosis scripting failover requests watch node cluster . linker",
    "server": "process config access rpc codec session fleet loop diagnosis net standard front hold grpc http metrics admin .",
    "client/cli": "common process lease run hold top commands .",
}
# Files that lie with their topic and count as part of a lower layer.
LOWER = {"src/engine/session/epochs": "src/engine/records", "src/engine/session/session": "src/engine/records",
         "src/engine/session/ending": "src/engine/records", "src/engine/session/sessions": "src/engine/core"}
GENERATED = {"src/store/redis/embedded_scripts.h", "src/store/postgres/embedded_sql.h", "server/admin/embedded_web.h",
             "server/http/embedded_openapi.h"}

LICENCE = "SPDX-License-Identifier: Apache-2.0"


def code_of(line):
    """The line without string contents and comments."""
    return re.sub(r"//.*", "", re.sub(r'"(\\.|[^"\\])*"', '""', line))


def line_faults(path, line):
    """Why this line may not stand in this file."""
    if line.lstrip().startswith("#include"):
        rules, text = INCLUDES, line
    else:
        rules, text = CALLS, code_of(line)
    for where, but_not, pattern, why, _ in rules:
        if re.match(where, path) and not (but_not and re.match(but_not, path)) and re.search(pattern, text):
            yield why


def layer_of(path):
    return pathlib.PurePath(LOWER.get(path.rpartition(".")[0], pathlib.PurePath(path).parent))


def layer_faults(path, text):
    for component, layers in LAYERS.items():
        if not path.startswith(f"{component}/"):
            continue
        order = [pathlib.PurePath(component, layer) for layer in layers.split()]
        own = layer_of(path)
        if own not in order:
            yield f"{path}: its folder is missing from LAYERS"
            continue
        for header in re.findall(rf'#include "({component}/.*)"', text):
            if header not in GENERATED and layer_of(header) not in order[:order.index(own) + 1]:
                yield f"{path}: {header} is in a higher layer"


def file_faults(path, text):
    lines = text.splitlines()
    if not any(LICENCE in line for line in lines[:2]):
        yield f"{path}:1: the first line says `{LICENCE}`"
    if path.endswith(".h") and "#pragma once" not in lines:
        yield f"{path}:1: a header has `#pragma once`"
    if path.endswith((".h", ".cc")):
        yield from layer_faults(path, text)
        for number, line in enumerate(lines, 1):
            for why in line_faults(path, line):
                yield f"{path}:{number}: {why}: {line.strip()}"


def edge_faults(path, text):
    text = re.sub(r"#.*", "", text)
    for name, arguments in re.findall(r"holdfast_library\((\w+)([^)]*)\)", text):
        deps = set(arguments.partition("DEPS")[2].split())
        for dep in sorted(deps - set(EDGES.get(name, "").split())):
            yield f"{path}: {name} may not link {dep}"
    for name in re.findall(r"target_link_libraries\((holdfast\w*)", text):
        yield f"{path}: what {name} links is said in its holdfast_library"


# What stores are made of.
PARTS_OF_STORES = {"table", "versioned"}


def store_faults(stores, readers):
    """Each store is offered by the daemon, and held to what all stores promise."""
    for store in set(stores) - PARTS_OF_STORES:
        for path, text in readers.items():
            if f'#include "src/store/{store}/' not in text:
                yield f"{path}: the store src/store/{store} is missing"


def tree_files():
    folders = ("proto", "src", "server", "client", "tests", "examples", "cmake", "scripts", ".ci")
    for folder in folders:
        for path in sorted((ROOT / folder).rglob("*")):
            if path.is_file() and not {"node_modules", "__pycache__", "target", "dist"} & set(path.relative_to(ROOT).parts):
                yield path


def main():
    for rule in INCLUDES + CALLS:
        path, _, line = rule[4].partition(": ")
        if rule[3] not in line_faults(path, line):
            sys.exit(f"layout: the rule does not catch its own example: {rule[4]}")

    if not list(layer_faults("server/loop/a.cc", '#include "server/front/front.h"')):
        sys.exit("layout: the rule of layers does not catch an upward include")
    if not list(store_faults(["new"], {"server/config/store_factory.cc": '#include "src/store/newer/store.h"'})):
        sys.exit("layout: the rule of stores does not catch a missing one")

    stores = [folder.parent.name for folder in sorted((ROOT / "src/store").glob("*/CMakeLists.txt"))]
    readers = ("server/config/store_factory.cc", "tests/conformance/stores.cc")
    faults = list(store_faults(stores, {path: (ROOT / path).read_text(encoding="utf-8") for path in readers}))
    for file in tree_files():
        path = file.relative_to(ROOT).as_posix()
        licensed = (".h", ".cc", ".cmake", ".lua", ".proto", ".py", ".js", ".mjs", ".sh", "CMakeLists.txt")
        if path.endswith(licensed) or path.startswith((".ci/", "scripts/")) and file.suffix == "":
            text = file.read_text(encoding="utf-8")
            faults += file_faults(path, text)
            if file.name == "CMakeLists.txt":
                faults += edge_faults(path, text)
                if not (file.parent / "README.md").exists():
                    faults.append(f"{path}: the folder has no README.md")
    print("\n".join(faults) or "layout: clean")
    sys.exit(bool(faults))


if __name__ == "__main__":
    main()
