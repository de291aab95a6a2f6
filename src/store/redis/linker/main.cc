// SPDX-License-Identifier: Apache-2.0
//
// link_scripts SCRIPTS CONSTANTS SOURCES: the build step that links the Lua scripts. Each argument
// is a list with semicolons: the files to write, each named as its source; the names of the
// constants; and all Lua files. Exits with 1 at the first error.
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <map>
#include <sstream>
#include <string>
#include <vector>

#include "absl/strings/str_split.h"
#include "src/store/redis/linker/linker.h"

namespace {

std::vector<std::string> ItemsOf(const char* list) { return absl::StrSplit(list, ';'); }

std::string ModuleName(const std::string& path) { return std::filesystem::path(path).stem(); }

int Fail(const std::string& subject, const char* cause) {
  std::fprintf(stderr, "%s: %s\n", subject.c_str(), cause);
  return EXIT_FAILURE;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 4) return Fail("usage", "link_scripts SCRIPTS CONSTANTS SOURCES");
  std::map<std::string, std::string> texts;
  for (const std::string& path : ItemsOf(argv[3])) {
    std::ostringstream text;
    if (!(text << std::ifstream(path).rdbuf())) return Fail(path, "is empty or cannot be read");
    if (!texts.emplace(ModuleName(path), text.str()).second) {
      return Fail(path, "another file has the same name");
    }
  }
  const holdfast::redis::ModuleSources sources(texts.begin(), texts.end());
  const holdfast::redis::ConstantNames constants = absl::StrSplit(argv[2], ';');
  for (const std::string& path : ItemsOf(argv[1])) {
    const std::string name = ModuleName(path);
    if (!sources.contains(name)) return Fail(path, "has no source");
    const std::string linked = holdfast::redis::Link(name, sources, constants);
    std::ofstream file(path);
    file << "-- Generated from " << name << ".lua and its modules.\n" << linked << std::flush;
    if (!file) return Fail(path, "cannot be written");
  }
  return EXIT_SUCCESS;
}
