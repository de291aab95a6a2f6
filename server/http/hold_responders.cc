// SPDX-License-Identifier: Apache-2.0
#include "server/http/hold_responders.h"

#include <optional>
#include <string>
#include <utility>

#include "server/http/responses.h"

namespace holdfast::server {
namespace {

class HttpHoldResponder final : public HoldResponder {
 public:
  explicit HttpHoldResponder(HttpClient* client) : client_(*client) {}

  // Each request of a connection may come from another process, as behind a local proxy.
  std::shared_ptr<const LocalProcess> FindProcess(const ProcessClaim& claim) override {
    const std::optional<AcceptedSocket>& socket = client_.identity->accepted;
    return socket.has_value() ? LocalProcess::Find(*socket, claim) : nullptr;
  }
  void WhenGone(std::function<void()> on_gone) override {
    client_.Defer(/*cancellable=*/true, std::move(on_gone));
  }
  bool HasHungUp() const override { return client_.HasHungUp(); }

  void Fail(const absl::Status& error) override { client_.Respond(Problem(error)); }
  void Refuse(const engine::NotAcquired& refusal) override { client_.Respond(Problem(refusal)); }

  void Grant(const engine::Grant& grant, const LockHandle& handle, bool direct) override {
    client_.BeginStream(HoldResponse(grant, handle, direct));
  }
  void Extend(const Validity& validity) override { client_.WriteUnlessBehind(ValidLine(validity)); }
  void Drain(absl::Duration limit) override { client_.Write(DrainingLine(limit)); }

  void EndLost(LossReason reason) override { EndWith(LostLine(reason)); }
  void EndReleased() override { EndWith(ReleasedLine()); }
  void EndUnrenewed(const absl::Status& why) override { EndWith(EndedLine(why)); }

 private:
  void EndWith(const std::string& line) {
    client_.Write(line);
    client_.EndStream();
  }

  HttpClient& client_;
};

class HttpReleaseResponder final : public ReleaseResponder {
 public:
  explicit HttpReleaseResponder(HttpClient* client) : client_(*client) {}

  void WhenGone(std::function<void()> on_gone) override {
    client_.Defer(/*cancellable=*/false, std::move(on_gone));
  }
  void Finish(const absl::Status& status) override {
    client_.Respond(status.ok() ? ReleaseResponse() : Problem(status));
  }

 private:
  HttpClient& client_;
};

}  // namespace

std::shared_ptr<HoldResponder> HoldResponderFor(HttpClient& client) {
  return std::make_shared<HttpHoldResponder>(&client);
}

std::shared_ptr<ReleaseResponder> ReleaseResponderFor(HttpClient& client) {
  return std::make_shared<HttpReleaseResponder>(&client);
}

}  // namespace holdfast::server
