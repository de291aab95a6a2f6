// SPDX-License-Identifier: Apache-2.0
//
// libFuzzer's entry points. One program has all targets, because linking it is slow.
//
//   fuzzer --write-seeds FOLDER              fills FOLDER/TARGET/ for each target, and prints the
//   names HOLDFAST_FUZZ_TARGET=NAME fuzzer ...     takes libFuzzer's arguments
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iostream>

#include "tests/fuzz/target.h"

namespace {

bool (*run_target)(absl::string_view input) = nullptr;

void WriteSeeds(const std::filesystem::path& folder) {
  for (const holdfast::fuzz::Target& target : holdfast::fuzz::AllTargets()) {
    std::filesystem::create_directories(folder / target.name);
    int number = 0;
    for (const std::string& seed : target.seeds()) {
      std::ofstream(folder / target.name / ("seed-" + std::to_string(++number))) << seed;
    }
    std::cout << target.name << std::endl;
  }
}

}  // namespace

extern "C" int LLVMFuzzerInitialize(int* argc, char*** argv) {
  if (*argc == 3 && absl::string_view((*argv)[1]) == "--write-seeds") {
    WriteSeeds((*argv)[2]);
    std::exit(0);
  }
  const char* const name = std::getenv("HOLDFAST_FUZZ_TARGET");
  for (const holdfast::fuzz::Target& target : holdfast::fuzz::AllTargets()) {
    if (name != nullptr && target.name == name) run_target = target.run;
  }
  if (run_target == nullptr) {
    std::cerr << "HOLDFAST_FUZZ_TARGET must name a target of tests/fuzz/README.md\n";
    std::exit(64);
  }
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  run_target({reinterpret_cast<const char*>(data), size});
  return 0;
}
