// SPDX-License-Identifier: Apache-2.0
//
// Statements and their results, in PostgreSQL's binary format. Integers are bigint, and strings
// are bytea.
#pragma once

#include <libpq-fe.h>

#include <cstdint>
#include <memory>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/strings/string_view.h"

namespace holdfast::postgres {

class Statement {
 public:
  // `arguments` become $1, $2 and so on.
  template <typename... Arguments>
  explicit Statement(std::string sql, const Arguments&... arguments) : sql_(std::move(sql)) {
    static_assert(!(std::is_convertible_v<Arguments, const char*> || ...), "it would be a bool");
    (Add(arguments), ...);
  }

  const std::string& sql() const { return sql_; }
  // `prepared` is the name under which the connection has prepared the text, or null.
  bool SendOn(PGconn* connection, const char* prepared) const;

 private:
  void Add(bool value);
  void Add(int64_t value);
  void Add(const std::string& value);
  void Add(const std::vector<int64_t>& values);
  void Add(const std::vector<absl::string_view>& values);

  std::string sql_;
  std::vector<Oid> types_;
  std::vector<std::string> values_;
};

// "CALL procedure($1, $2, NULL)" for two inputs and one output.
std::string CallText(absl::string_view procedure, int inputs, int outputs);

// Decodes an integer of up to eight bytes, such as the result of int8send.
int64_t FromBigEndian(absl::string_view bytes);

// A NULL or a missing value reads as 0, false or empty.
class Rows {
 public:
  // Takes ownership.
  explicit Rows(PGresult* result) : result_(result, PQclear) {}

  int size() const { return PQntuples(result_.get()); }
  bool Bool(const char* column, int row = 0) const;
  int64_t Int(const char* column, int row = 0) const;
  // Of bytea or text.
  std::string Bytes(const char* column, int row = 0) const;
  std::vector<int64_t> IntArray(const char* column) const;
  // Row by row, if it has two dimensions.
  std::vector<std::string> BytesArray(const char* column) const;

 private:
  absl::string_view Value(const char* column, int row) const;

  std::shared_ptr<PGresult> result_;
};

}  // namespace holdfast::postgres
