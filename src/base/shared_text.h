// SPDX-License-Identifier: Apache-2.0
//
// An immutable string that is cheap to copy, for keys, owners and ids. Up to 15 bytes are stored
// inline. Copies of a longer one share its bytes through a reference count, so any thread may copy
// and destroy them.
//
// A view is valid until its SharedText is destroyed, assigned or moved.
#pragma once

#include <atomic>
#include <bit>
#include <compare>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <ostream>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"

namespace holdfast {

class SharedText {
 public:
  // The longest text that is stored inline.
  static constexpr size_t kMostWithin = 15;

  SharedText() = default;
  SharedText(absl::string_view text) {
    if (text.size() > kMostWithin) {
      Keep(text);
    } else if (!text.empty()) {
      memcpy(words_, text.data(), text.size());
      words_[1] |= uint64_t{text.size()} << 56;
    }
  }
  SharedText(const std::string& text) : SharedText(absl::string_view(text)) {}
  SharedText(const char* text) : SharedText(absl::string_view(text)) {}
  SharedText(const SharedText& other) : words_{other.words_[0], other.words_[1]} {
    if (is_long()) head().fetch_add(1, std::memory_order_relaxed);
  }
  SharedText(SharedText&& other) noexcept
      : words_{std::exchange(other.words_[0], 0), std::exchange(other.words_[1], 0)} {}
  SharedText& operator=(const SharedText& other) { return *this = SharedText(other); }
  SharedText& operator=(SharedText&& other) noexcept {
    SharedText taken(std::move(other));
    std::swap(words_, taken.words_);
    return *this;
  }
  ~SharedText() {
    if (is_long() && IsLast()) Free();
  }

  size_t size() const { return is_long() ? words_[1] >> 32 & ~(kLong >> 32) : words_[1] >> 56; }
  bool empty() const { return words_[1] == 0; }
  const char* data() const {
    return is_long() ? reinterpret_cast<const char*>(&head() + 1)
                     : reinterpret_cast<const char*>(words_);
  }
  absl::string_view view() const { return {data(), size()}; }
  operator absl::string_view() const { return view(); }
  operator absl::AlphaNum() const { return absl::AlphaNum(view()); }
  operator std::string() const { return std::string(data(), size()); }
  void clear() { *this = SharedText(); }

  // These are templates, so that a comparison with another kind of string does not convert that
  // one.
  template <std::same_as<SharedText> Text>
  friend bool operator==(const Text& a, const Text& b) {
    if (a.words_[0] == b.words_[0] && a.words_[1] == b.words_[1]) return true;
    return a.is_long() && a.words_[1] == b.words_[1] && memcmp(a.data(), b.data(), a.size()) == 0;
  }
  template <std::same_as<SharedText> Text>
  friend bool operator==(const Text& a, absl::string_view b) {
    return a.view() == b;
  }
  template <std::same_as<SharedText> Text>
  friend auto operator<=>(const Text& a, const Text& b) {
    return a.view().compare(b.view()) <=> 0;
  }
  template <typename H>
  friend H AbslHashValue(H h, const SharedText& text) {
    return H::combine(std::move(h), text.is_long() ? 0 : text.words_[0], text.words_[1]);
  }
  friend std::ostream& operator<<(std::ostream& out, const SharedText& text) {
    return out << text.view();
  }

 private:
  // The reference count, stored in front of a long text's bytes.
  using Head = std::atomic<uint32_t>;
  static constexpr uint64_t kLong = uint64_t{1} << 63;
  static_assert(std::endian::native == std::endian::little, "the last byte is the highest");

  void Keep(absl::string_view text);
  void Free();

  bool is_long() const { return words_[1] >= kLong; }
  Head& head() const { return *std::bit_cast<Head*>(words_[0]); }
  // A sole owner skips the atomic decrement.
  bool IsLast() const {
    return head().load(std::memory_order_acquire) == 1 ||
           head().fetch_sub(1, std::memory_order_acq_rel) == 1;
  }

  // A short text: its bytes, padded with zeros, and its size in the last byte. A long text: the
  // address of its Head, then kLong, its size, and its hash in the low half.
  uint64_t words_[2] = {0, 0};
};

}  // namespace holdfast
