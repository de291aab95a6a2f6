// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <memory>
#include <type_traits>
#include <utility>

#include "server/rpc/server_call.h"

namespace holdfast::server {

// A unary call that is answered as soon as it comes.
class ShortCall final : public CallOver<UnaryTransport> {
 public:
  static void Answer(std::unique_ptr<UnaryTransport> call, const grpc::ByteBuffer& answer) {
    (new ShortCall(std::move(call)))->FinishWith(answer);
  }
  static void Fail(std::unique_ptr<UnaryTransport> call, const grpc::Status& status) {
    (new ShortCall(std::move(call)))->FinishWithError(status);
  }

 private:
  explicit ShortCall(std::unique_ptr<UnaryTransport> call) : CallOver(std::move(call)) {}
  void OnDone() override { delete this; }
};

// A call of any kind that is refused as soon as it comes.
template <typename Transport>
class RefusedCall final : public CallOver<Transport> {
 public:
  static void Fail(std::unique_ptr<Transport> call, const grpc::Status& status) {
    auto* const refused = new RefusedCall(std::move(call));
    if constexpr (std::is_same_v<Transport, UnaryTransport>) {
      refused->FinishWithError(status);
    } else {
      refused->Finish(status);
    }
  }

 private:
  explicit RefusedCall(std::unique_ptr<Transport> call) : CallOver<Transport>(std::move(call)) {}
  void OnDone() override { delete this; }
};

}  // namespace holdfast::server
