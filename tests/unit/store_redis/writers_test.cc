// SPDX-License-Identifier: Apache-2.0
#include <gtest/gtest.h>

#include <string>

#include "absl/strings/str_cat.h"
#include "src/base/shared_text.h"
#include "src/store/redis/net/resp_writer.h"
#include "src/store/redis/protocol/string_packer.h"

namespace holdfast::redis {
namespace {

TEST(RespWriter, WritesCommandsAsRedisReadsThem) {
  RespWriter writer;
  writer.Begin(4);
  writer.Arg("GET");
  writer.Arg(SharedText());
  writer.Arg(int64_t{-12});
  writer.Arg("a key of ", 11, " bytes");
  EXPECT_EQ(writer.wire(),
            "*4\r\n$3\r\nGET\r\n$0\r\n\r\n$3\r\n-12\r\n$17\r\na key of 11 bytes\r\n");
  EXPECT_EQ(writer.Command({"PING"}), "*1\r\n$4\r\nPING\r\n");
}

TEST(StringPacker, PacksTextsNumbersAndNothing) {
  StringPacker packer;
  packer.Begin();
  packer.Arg("ab");
  packer.Arg(int64_t{258});
  packer.Nothing(2);
  packer.Arg("c", 7);
  const std::string packed = std::string(
      "\xd9\x02"
      "ab\xcf\0\0\0\0\0\0\x01\x02\xc0\xc0\xd9\x02"
      "c7",
      19);
  EXPECT_EQ(packer.Packed(), packed);
}

// The same bytes, of whatever length, as when it was put together before.
template <typename Writer, typename Begin, typename Written>
void PartsAreOneText(Begin begin, Written written) {
  Writer in_parts;
  Writer whole;
  for (const size_t size : {0, 1, 8, 9, 10, 98, 99, 100, 253, 254, 255, 256, 999, 1000, 70'000}) {
    const std::string text(size, 'x');
    begin(in_parts);
    begin(whole);
    for (int times = 0; times < 3; ++times) {
      in_parts.Arg("#", SharedText(text), 7);
      whole.Arg(absl::StrCat("#", text, 7));
    }
    EXPECT_EQ(written(in_parts), written(whole)) << size;
  }
}

TEST(RespWriter, PartsAreOneText) {
  PartsAreOneText<RespWriter>([](RespWriter& writer) { writer.Begin(3); },
                              [](const RespWriter& writer) { return writer.wire(); });
}

TEST(StringPacker, PartsAreOneText) {
  PartsAreOneText<StringPacker>([](StringPacker& packer) { packer.Begin(); },
                                [](const StringPacker& packer) { return packer.Packed(); });
}

}  // namespace
}  // namespace holdfast::redis
