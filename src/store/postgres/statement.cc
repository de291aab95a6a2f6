// SPDX-License-Identifier: Apache-2.0
#include "src/store/postgres/statement.h"

#include <algorithm>
#include <array>

#include "absl/strings/str_cat.h"

namespace holdfast::postgres {
namespace {

// From pg_type. They never change.
constexpr Oid kBool = 16;
constexpr Oid kBytea = 17;
constexpr Oid kBigint = 20;
constexpr Oid kByteaArray = 1001;
constexpr Oid kBigintArray = 1016;

constexpr int kBinary = 1;
// The number of dimensions, whether any element is NULL, and the elements' type.
constexpr size_t kArrayHeaderBytes = 12;
// Its length and its first index.
constexpr size_t kDimensionBytes = 8;

template <size_t kBytes>
void AppendBigEndian(uint64_t value, std::string& out) {
  std::array<char, kBytes> bytes;
  for (size_t i = kBytes; i-- > 0; value >>= 8) bytes[i] = static_cast<char>(value & 0xff);
  out.append(bytes.data(), kBytes);
}

std::string ArrayHeader(Oid element, size_t size) {
  std::string header;
  header.reserve(kArrayHeaderBytes + kDimensionBytes + 12 * size);
  for (const uint64_t field : std::array<uint64_t, 5>{1, 0, element, size, 1}) {
    AppendBigEndian<4>(field, header);
  }
  return header;
}

// Row by row, if it has two dimensions.
std::vector<absl::string_view> ElementsOf(absl::string_view array) {
  std::vector<absl::string_view> elements;
  const auto dimensions = static_cast<size_t>(FromBigEndian(array.substr(0, 4)));
  array.remove_prefix(std::min(kArrayHeaderBytes + dimensions * kDimensionBytes, array.size()));
  while (array.size() >= 4) {
    const auto length = static_cast<int32_t>(FromBigEndian(array.substr(0, 4)));  // -1: NULL
    elements.push_back(array.substr(4, static_cast<size_t>(std::max(length, 0))));
    array.remove_prefix(4 + elements.back().size());
  }
  return elements;
}

}  // namespace

int64_t FromBigEndian(absl::string_view bytes) {
  uint64_t value = 0;
  for (const char byte : bytes) value = value << 8 | static_cast<unsigned char>(byte);
  return static_cast<int64_t>(value);
}

std::string CallText(absl::string_view procedure, int inputs, int outputs) {
  std::string text = absl::StrCat("CALL ", procedure, "($1");
  for (int i = 2; i <= inputs; ++i) absl::StrAppend(&text, ", $", i);
  for (int i = 0; i < outputs; ++i) text.append(", NULL");
  return text + ")";
}

bool Statement::SendOn(PGconn* connection, const char* prepared) const {
  std::vector<const char*> values;
  std::vector<int> lengths;
  for (const std::string& value : values_) {
    values.push_back(value.data());
    lengths.push_back(static_cast<int>(value.size()));
  }
  const std::vector<int> formats(values.size(), kBinary);
  const int count = static_cast<int>(values.size());
  if (prepared != nullptr) {
    return PQsendQueryPrepared(connection, prepared, count, values.data(), lengths.data(),
                               formats.data(), kBinary) == 1;
  }
  return PQsendQueryParams(connection, sql_.c_str(), count, types_.data(), values.data(),
                           lengths.data(), formats.data(), kBinary) == 1;
}

void Statement::Add(bool value) {
  types_.push_back(kBool);
  AppendBigEndian<1>(value ? 1 : 0, values_.emplace_back());
}

void Statement::Add(int64_t value) {
  types_.push_back(kBigint);
  AppendBigEndian<8>(static_cast<uint64_t>(value), values_.emplace_back());
}

void Statement::Add(const std::string& value) {
  types_.push_back(kBytea);
  values_.push_back(value);
}

void Statement::Add(const std::vector<int64_t>& values) {
  types_.push_back(kBigintArray);
  std::string& array = values_.emplace_back(ArrayHeader(kBigint, values.size()));
  for (const int64_t value : values) {
    AppendBigEndian<4>(8, array);
    AppendBigEndian<8>(static_cast<uint64_t>(value), array);
  }
}

void Statement::Add(const std::vector<absl::string_view>& values) {
  types_.push_back(kByteaArray);
  std::string& array = values_.emplace_back(ArrayHeader(kBytea, values.size()));
  for (const absl::string_view value : values) {
    AppendBigEndian<4>(value.size(), array);
    array.append(value.data(), value.size());
  }
}

absl::string_view Rows::Value(const char* column, int row) const {
  const int number = PQfnumber(result_.get(), column);
  if (number < 0 || row >= size()) return {};
  return {PQgetvalue(result_.get(), row, number),
          static_cast<size_t>(PQgetlength(result_.get(), row, number))};
}

bool Rows::Bool(const char* column, int row) const { return Int(column, row) != 0; }

int64_t Rows::Int(const char* column, int row) const { return FromBigEndian(Value(column, row)); }

std::string Rows::Bytes(const char* column, int row) const {
  return std::string(Value(column, row));
}

std::vector<int64_t> Rows::IntArray(const char* column) const {
  std::vector<int64_t> values;
  for (const absl::string_view element : ElementsOf(Value(column, 0))) {
    values.push_back(FromBigEndian(element));
  }
  return values;
}

std::vector<std::string> Rows::BytesArray(const char* column) const {
  const std::vector<absl::string_view> elements = ElementsOf(Value(column, 0));
  return {elements.begin(), elements.end()};
}

}  // namespace holdfast::postgres
