// SPDX-License-Identifier: Apache-2.0
//
// Runs each fuzz target on seeded mutations of its seeds, with any compiler.
#include <gtest/gtest.h>

#include <cstdlib>
#include <random>

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "tests/fuzz/target.h"

namespace holdfast::fuzz {

void PrintTo(const Target& target, std::ostream* out) { *out << target.name; }

namespace {

constexpr size_t kMaxInputBytes = 2048;
constexpr size_t kMaxCorpus = 256;
const char* const kEdgeWords[] = {"0",
                                  "-1",
                                  "4294967296",
                                  "9223372036854775807",
                                  "-9223372036854775808",
                                  "\xff\xff\xff\xff\xff\xff\xff\xff\x7f",
                                  "\n",
                                  ",",
                                  "%",
                                  "*",
                                  "\"",
                                  "\xc3"};

uint64_t SettingOr(const char* variable, uint64_t otherwise) {
  const char* const text = std::getenv(variable);
  uint64_t number = 0;
  return text != nullptr && absl::SimpleAtoi(text, &number) ? number : otherwise;
}

class Mutator {
 public:
  explicit Mutator(uint64_t seed) : random_(seed) {}

  std::string Mutate(const std::vector<std::string>& corpus) {
    std::string input = corpus[Below(corpus.size())];
    for (size_t left = 1 + Below(3); left > 0; --left) Edit(input, corpus[Below(corpus.size())]);
    return input.substr(0, kMaxInputBytes);
  }

 private:
  size_t Below(size_t bound) { return random_() % bound; }

  void Edit(std::string& input, const std::string& other) {
    const size_t at = Below(input.size() + 1);
    const size_t length = 1 + Below(12);
    switch (Below(5)) {
      case 0:
        input.replace(at, 1, 1, static_cast<char>(Below(256)));
        break;
      case 1:
        if (at < input.size()) input[at] = static_cast<char>(input[at] ^ (1 << Below(8)));
        break;
      case 2:
        input.erase(at, length);
        break;
      case 3:
        input.insert(at, other, Below(other.size() + 1), length);
        break;
      default:
        input.replace(at, 1, kEdgeWords[Below(std::size(kEdgeWords))]);
    }
  }

  std::mt19937_64 random_;
};

class Parser : public testing::TestWithParam<Target> {};

TEST_P(Parser, KeepsItsPropertiesOnMutatedInput) {
  const uint64_t runs = SettingOr("HOLDFAST_FUZZ_RUNS", 3000);
  const std::vector<std::string> seeds = GetParam().seeds();
  std::vector<std::string> corpus = seeds;
  Mutator mutator(SettingOr("HOLDFAST_FUZZ_SEED", 1));
  uint64_t accepted = 0;
  for (uint64_t run = 0; run < runs; ++run) {
    const std::string input = run < seeds.size() ? seeds[run] : mutator.Mutate(corpus);
    try {
      if (!GetParam().run(input)) continue;
    } catch (const std::exception& violation) {
      FAIL() << "not true: " << violation.what() << "\ninput: " << absl::CHexEscape(input);
    }
    ++accepted;
    if (corpus.size() < kMaxCorpus) corpus.push_back(input);
  }
  // Otherwise the properties of accepted input, or the error paths, were hardly tested.
  EXPECT_GT(accepted, runs / 100);
  EXPECT_LT(accepted, runs);
}

INSTANTIATE_TEST_SUITE_P(All, Parser, testing::ValuesIn(AllTargets()),
                         [](const auto& instance) { return instance.param.name; });

}  // namespace
}  // namespace holdfast::fuzz
