// SPDX-License-Identifier: Apache-2.0
//
// The main function of the C++ tests. It keeps the report of a failure short.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>

#include "tests/support/current_test.h"

namespace {

namespace fs = std::filesystem;

// Prints each test's first failures, abridged, and writes all failures to a file.
class ShortReport final : public testing::EmptyTestEventListener {
 public:
  // Takes over from googletest's printer, which still gets all other events.
  explicit ShortReport(const fs::path& folder)
      : folder_(folder), printer_(Listeners().Release(Listeners().default_result_printer())) {}

  static testing::TestEventListeners& Listeners() {
    return testing::UnitTest::GetInstance()->listeners();
  }

  void OnTestIterationStart(const testing::UnitTest& all, int iteration) override {
    printer_->OnTestIterationStart(all, iteration);
  }

  void OnTestStart(const testing::TestInfo& test) override {
    name_ = std::string(test.test_suite_name()) + "." + test.name();
    holdfast::testing::current_test_name = test.name();
    printer_->OnTestStart(test);
  }

  void OnTestPartResult(const testing::TestPartResult& result) override {
    if (!result.failed()) return;
    std::ofstream(folder_ / "failures.txt", std::ios::app) << name_ << ": " << result << "\n";
    if (++failures_ > kFailuresShown) return;
    std::string message = result.message();
    if (message.size() > kBytesShown) {
      message.replace(kBytesShown / 2, message.size() - kBytesShown, "\n[...]\n");
    }
    printer_->OnTestPartResult(
        {result.type(), result.file_name(), result.line_number(), message.c_str()});
  }

  void OnTestEnd(const testing::TestInfo& test) override {
    if (failures_ > kFailuresShown)
      std::printf("and %d more failures\n", failures_ - kFailuresShown);
    failures_ = 0;
    printer_->OnTestEnd(test);
  }

  void OnTestIterationEnd(const testing::UnitTest& all, int iteration) override {
    printer_->OnTestIterationEnd(all, iteration);
  }

 private:
  static constexpr int kFailuresShown = 3;
  static constexpr size_t kBytesShown = 2000;

  const fs::path folder_;
  const std::unique_ptr<testing::TestEventListener> printer_;
  std::string name_;
  int failures_ = 0;
};

}  // namespace

int main(int argc, char** argv) {
  testing::InitGoogleMock(&argc, argv);
  std::string folder = fs::temp_directory_path() / "holdfast-logs-XXXXXX";
  if (mkdtemp(folder.data()) == nullptr) {
    std::perror(folder.c_str());
    return 1;
  }
  setenv("HOLDFAST_TEST_LOGS", folder.c_str(), /*replace=*/1);  // for ServerProcess
  ShortReport::Listeners().Append(new ShortReport(folder));

  const int status = RUN_ALL_TESTS();
  if (status == 0) {
    fs::remove_all(folder);
  } else {
    std::printf("All failures and the servers' logs are in %s\n", folder.c_str());
  }
  return status;
}
