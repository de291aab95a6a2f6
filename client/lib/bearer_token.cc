// SPDX-License-Identifier: Apache-2.0
#include "client/lib/bearer_token.h"

#include <algorithm>
#include <mutex>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "src/base/status.h"
#include "src/files/small_file.h"

namespace holdfast::client {
namespace {

constexpr size_t kMaxTokenFileBytes = 65'536;

absl::StatusOr<std::string> ReadToken(const AuthOptions& auth) {
  std::string token = auth.token;
  if (!auth.token_file.empty()) {
    absl::StatusOr<std::string> text = ReadSmallFile(auth.token_file, kMaxTokenFileBytes);
    if (!text.ok()) {
      return Fail(Reason::kInvalidField, "token_file",
                  absl::StrCat("the token file ", auth.token_file,
                               " is unreadable or too large: ", text.status().message()));
    }
    token = *std::move(text);
  }
  absl::StripAsciiWhitespace(&token);
  if (token.empty() || !std::all_of(token.begin(), token.end(), absl::ascii_isgraph)) {
    return Fail(Reason::kInvalidField, "token",
                "the bearer token must be one word of printable ASCII");
  }
  return token;
}

class AddAuthorization final : public grpc::experimental::Interceptor {
 public:
  explicit AddAuthorization(const std::string& token) : header_("Bearer " + token) {}

  void Intercept(grpc::experimental::InterceptorBatchMethods* batch) override {
    using Hook = grpc::experimental::InterceptionHookPoints;
    if (batch->QueryInterceptionHookPoint(Hook::PRE_SEND_INITIAL_METADATA)) {
      batch->GetSendInitialMetadata()->emplace("authorization", header_);
    }
    batch->Proceed();
  }

 private:
  const std::string header_;
};

class TokenSource final : public grpc::experimental::ClientInterceptorFactoryInterface {
 public:
  TokenSource(AuthOptions auth, std::string token)
      : auth_(std::move(auth)), token_(std::move(token)) {}

  grpc::experimental::Interceptor* CreateClientInterceptor(
      grpc::experimental::ClientRpcInfo* /*call*/) override {
    const std::lock_guard lock(mutex_);
    token_ = ReadToken(auth_).value_or(token_);
    return new AddAuthorization(token_);  // gRPC takes ownership
  }

 private:
  const AuthOptions auth_;
  std::mutex mutex_;
  std::string token_;
};

}  // namespace

absl::StatusOr<InterceptorFactory> BearerTokenInterceptor(const AuthOptions& auth) {
  absl::StatusOr<std::string> token = ReadToken(auth);
  if (!token.ok()) return token.status();
  return std::make_unique<TokenSource>(auth, *std::move(token));
}

}  // namespace holdfast::client
