// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "client/cli/top/sample.h"

namespace holdfast::cli {

// What `holdfast top` shows of a sample, and how keys change that. It does no I/O.
class View {
 public:
  // The line of Render() with the table's header.
  static constexpr size_t kHeaderLine = 3;

  explicit View(std::string title) : title_(std::move(title)) {}

  void Show(Sample sample) { sample_ = std::move(sample); }
  // `key` is one character or one escape sequence. False: the user quits.
  bool Press(absl::string_view key);

  // The lines of a screen, each `width` columns wide. Without a `height`, all rows and no help.
  std::vector<std::string> Render(size_t width, std::optional<size_t> height);

 private:
  enum class Page : uint8_t { kLocks, kWaiters, kSessions };
  enum class Order : uint8_t { kWaiters, kRate, kAge, kKey };

  void EditFilter(absl::string_view key);
  // Limits the scroll position, and returns the rows that are on the screen.
  template <typename Row>
  std::vector<const Row*> Visible(std::vector<const Row*> rows);
  std::vector<std::string> LockTable(const Sample& sample, size_t width);
  std::vector<std::string> WaiterTable(const Sample& sample, size_t width);
  std::vector<std::string> SessionTable(const Sample& sample, size_t width);
  std::string Help() const;

  const std::string title_;
  std::optional<Sample> sample_;
  Page page_ = Page::kLocks;
  Order order_ = Order::kWaiters;
  std::string filter_;
  bool edits_filter_ = false;
  size_t first_row_ = 0;
  size_t page_rows_ = 1;
  size_t matching_rows_ = 0;
};

}  // namespace holdfast::cli
