# SPDX-License-Identifier: Apache-2.0
"""The checked-in Python, Go and C# stubs match the .proto files.

The descriptors embedded in the Python and Go stubs are compared, so neither Go nor a particular version of protoc is needed.
"""

import ast
import pathlib
import re
import subprocess
import sys

import pytest
from google.protobuf.descriptor_pb2 import FileDescriptorProto, FileDescriptorSet

ROOT = pathlib.Path(__file__).resolve().parents[2]
PYTHON = ROOT / "client/python/src/holdfast/_pb"
GO = ROOT / "client/go/api/v1"
DOTNET = ROOT / "client/dotnet"
STALE = "the stubs are out of date: run `tests/clients/{}/task generate`"
STEMS = sorted(path.stem for path in ROOT.glob("proto/holdfast/v1/*.proto"))
each_file = pytest.mark.parametrize("stem", STEMS)


@pytest.fixture
def contract(stem, tmp_path):
    subprocess.run(["protoc", "-I", ROOT / "proto", "-o", tmp_path / "set", f"holdfast/v1/{stem}.proto"], check=True)
    return FileDescriptorSet.FromString((tmp_path / "set").read_bytes()).file[0]


def lines(descriptor):
    # Only some generators embed the default JSON names.
    return [line for line in str(descriptor).splitlines() if "json_name:" not in line]


def test_each_file_has_its_stubs_and_none_is_left_over():
    assert "lock" in STEMS
    for folder, suffix in ((PYTHON, "_pb2.py"), (PYTHON, "_pb2.pyi"), (GO, ".pb.go")):
        assert {path.name.removesuffix(suffix).removesuffix("_grpc") for path in folder.glob(f"*{suffix}")} == set(STEMS)


@each_file
def test_python_messages(stem, contract):
    literal = re.search(r"AddSerializedFile\((b'.*')\)", (PYTHON / f"{stem}_pb2.py").read_text())[1]
    assert lines(FileDescriptorProto.FromString(ast.literal_eval(literal))) == lines(contract), STALE.format("python")


@each_file
def test_python_type_hints(stem, contract):
    classes = {node.name: node for node in ast.parse((PYTHON / f"{stem}_pb2.pyi").read_text()).body if isinstance(node, ast.ClassDef)}
    assert set(classes) == {kind.name for kind in (*contract.message_type, *contract.enum_type)}
    for message in contract.message_type:
        names = [node.target.id for node in classes[message.name].body if isinstance(node, ast.AnnAssign)]
        assert {name for name in names if name.endswith("_FIELD_NUMBER")} == {f"{one.name.upper()}_FIELD_NUMBER" for one in message.field}


@each_file
def test_go_messages(stem, contract):
    literals = re.search(r'_rawDesc = "" \+\n((?:\t".*\n)+)', (GO / f"{stem}.pb.go").read_text(encoding="utf-8"))[1]
    # Go's escapes are Python's, except that \u stands for the character's UTF-8 bytes.
    text = "".join(re.findall(r'"(.*)"', literals))
    text = re.sub(r"\\(?:u(\w{4})|.)", lambda escape: chr(int(escape[1], 16)) if escape[1] else escape[0], text)
    embedded = text.encode().decode("unicode_escape").encode("latin-1")
    assert lines(FileDescriptorProto.FromString(embedded)) == lines(contract), STALE.format("go")


@each_file
def test_go_services(stem, contract):
    stub = GO / f"{stem}_grpc.pb.go"
    methods = re.findall(r'_FullMethodName += "(.+)"', stub.read_text(encoding="utf-8")) if stub.exists() else []
    assert methods == [f"/{contract.package}.{service.name}/{method.name}" for service in contract.service for method in service.method]


def test_dotnet_messages():
    generated = subprocess.check_output([sys.executable, DOTNET / "generate.py"], encoding="utf-8")
    checked_in = (DOTNET / "Holdfast/Wire/Messages.g.cs").read_text(encoding="utf-8")
    assert checked_in.splitlines() == generated.splitlines(), STALE.format("dotnet")
