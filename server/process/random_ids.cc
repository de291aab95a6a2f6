// SPDX-License-Identifier: Apache-2.0
#include "server/process/random_ids.h"

#include <sys/random.h>

#include <array>
#include <cerrno>
#include <cstdint>
#include <cstdlib>
#include <cstring>

namespace holdfast::server {
namespace {

constexpr size_t kIdChars = 26;
constexpr size_t kShortIdChars = 15;
constexpr char kAlphabet[] = "abcdefghijklmnopqrstuvwxyz234567";
constexpr size_t kCharsPerWord = 6;

constexpr size_t kBytesPerCall = 4096;

// Asking the kernel for each id would be a system call for each: bytes are kept for the next few, a
// thread's own so that no two ids share any.
class RandomBytes {
 public:
  uint32_t NextWord() {
    if (used_ == bytes_.size()) Fill();
    uint32_t word = 0;
    memcpy(&word, &bytes_[used_], sizeof word);
    used_ += sizeof word;
    return word;
  }

 private:
  void Fill() {
    for (size_t filled = 0; filled < bytes_.size();) {
      // A signal may come in between.
      const ssize_t got = getrandom(bytes_.data() + filled, bytes_.size() - filled, 0);
      if (got < 0 && errno != EINTR) std::abort();  // a kernel without the call
      if (got > 0) filled += static_cast<size_t>(got);
    }
    used_ = 0;
  }

  std::array<unsigned char, kBytesPerCall> bytes_;
  size_t used_ = kBytesPerCall;
};

template <size_t size>
SharedText RandomChars() {
  thread_local RandomBytes random;
  std::array<char, size + kCharsPerWord> id;
  for (size_t at = 0; at < size; at += kCharsPerWord) {
    uint32_t word = random.NextWord();
    for (size_t i = 0; i < kCharsPerWord; ++i, word >>= 5) id[at + i] = kAlphabet[word & 31];
  }
  return absl::string_view(id.data(), size);
}

}  // namespace

SharedText RandomIds::NewId() { return RandomChars<kIdChars>(); }

SharedText RandomIds::NewShortId() { return RandomChars<kShortIdChars>(); }

}  // namespace holdfast::server
