// SPDX-License-Identifier: Apache-2.0
#include "server/http/router.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <climits>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/codec/convert.h"
#include "server/front/caller_info.h"
#include "server/hold/idempotency.h"
#include "server/hold/release_call.h"
#include "server/http/command_call.h"
#include "server/http/embedded_openapi.h"
#include "server/http/hold_responders.h"
#include "server/http/origin.h"
#include "server/http/peer.h"
#include "server/http/requests.h"
#include "server/http/responses.h"
#include "server/net/exposure.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

constexpr char kHealthPath[] = "/v1/health";

// The number that LocalProcess::Find would give its file: the second lowest that is free, because
// it has a copy of the socket open meanwhile.
int NextProcessFile(int socket) {
  const int copies[] = {fcntl(socket, F_DUPFD_CLOEXEC, 0), fcntl(socket, F_DUPFD_CLOEXEC, 0)};
  for (const int copy : copies) {
    if (copy >= 0) close(copy);
  }
  return copies[1] < 0 ? INT_MAX : copies[1];
}

// A browser sends no such request to another origin without asking first.
bool HasJsonBody(const HttpRequest& request) {
  const std::string type = request.Header("content-type");
  return absl::EqualsIgnoreCase(absl::StripAsciiWhitespace(type.substr(0, type.find(';'))),
                                "application/json");
}

std::optional<HttpResponse> RefuseForm(const HttpRequest& request, const std::string& method) {
  if (request.method != method && !(request.method == "HEAD" && method == "GET")) {
    HttpResponse refusal =
        Problem(405, Fail(Reason::kUnsupported, "",
                          absl::StrCat(request.path, " requires the method ", method)));
    refusal.headers.emplace_back("Allow", method);
    return refusal;
  }
  if (method == "GET") return std::nullopt;
  if (!HasJsonBody(request)) {
    return Problem(
        415, Fail(Reason::kInvalidField, "Content-Type", "Content-Type must be application/json"));
  }
  if (HasEncodedBody(request)) {
    HttpResponse refusal = Problem(415, Fail(Reason::kInvalidField, "Content-Encoding",
                                             "Content-Encoding is not supported; send plain JSON"));
    refusal.headers.emplace_back("Accept-Encoding", "identity");
    return refusal;
  }
  if (request.query.empty()) return std::nullopt;
  return Problem(Fail(Reason::kInvalidField, "query",
                      "a POST takes its fields in the body, not in the query"));
}

HeaderLookup HeadersOf(const HttpRequest& request) {
  return [&request](const char* name) -> absl::string_view {
    const auto header = request.headers.find(name);
    return header == request.headers.end() ? absl::string_view() : header->second;
  };
}

}  // namespace

void HttpRouter::Handle(HttpClient& client, const HttpRequest& request) {
  struct Route {
    absl::string_view path;
    const char* method;
    absl::Status (HttpRouter::*start)(const Request&);
  };
  static constexpr Route kRoutes[] = {{"/v1/acquire", "POST", &HttpRouter::Acquire},
                                      {"/v1/release", "POST", &HttpRouter::Release},
                                      {"/v1/renew", "POST", &HttpRouter::Renew},
                                      {"/v1/hold", "POST", &HttpRouter::Hold},
                                      {"/v1/lock", "GET", &HttpRouter::Inspect},
                                      {"/v1/force-release", "POST", &HttpRouter::ForceRelease},
                                      {"/v1/openapi.json", "GET", nullptr},
                                      {kHealthPath, "GET", nullptr}};

  CheckRoomToStay(client, client.file()).IgnoreError();
  const absl::StatusOr<Principal> principal = Admit(client, request);
  if (!principal.ok()) {
    client.CloseAfterResponse();
    return client.Respond(Problem(principal.status()));
  }
  const Route* const route =
      std::ranges::find(kRoutes, absl::string_view(request.path), &Route::path);
  if (route == std::end(kRoutes)) {
    return client.Respond(
        Problem(404, Fail(Reason::kUnsupported, "", "no such path; /v1/openapi.json lists them")));
  }
  if (std::optional<HttpResponse> refusal = RefuseForm(request, route->method))
    return client.Respond(*std::move(refusal));
  if (route->path == kHealthPath) return health_.Check(client);
  if (route->start == nullptr)
    return client.Respond({200, std::string(spec::kOpenapi), "application/json"});
  absl::StatusOr<std::string> key = IdempotencyKeyOf(request);
  if (!key.ok()) return client.Respond(Problem(key.status()));
  engine::CommandHead head =
      HeadFor(front_, *client.identity, *principal, front_.loop->NewChannel());
  const absl::Status status = (this->*route->start)(
      {{front_, loop_, client.identity->peer.address, *principal, std::move(head)},
       client,
       request,
       *std::move(key)});
  if (!status.ok()) client.Respond(Problem(status));
}

absl::Status HttpRouter::Identify(HttpClient& client) const {
  if (client.identity != nullptr) return absl::OkStatus();
  absl::StatusOr<PeerCredentials> peer =
      IdentifyHttpPeer(client.file(), client.tls(), listener_.requires_certificate);
  if (!peer.ok()) return peer.status();
  std::string name =
      peer->certificate_names.empty() ? engine::kAnonymous : peer->certificate_names.front();
  // With one request at a time, nothing waits for the connection's byte budgets.
  client.identity = std::make_unique<Connection>(front_.loop->NewChannel(), std::move(name),
                                                 *std::move(peer), front_.max_unsent_bytes,
                                                 /*later=*/nullptr, /*its_socket=*/nullptr);
  client.identity->accepted =
      AcceptedSocket{KnownSocket(client.file()), listener_.port != 0, listener_.socket_file};
  return absl::OkStatus();
}

absl::StatusOr<Principal> HttpRouter::Admit(HttpClient& client, const HttpRequest& request) const {
  if (absl::Status status = Identify(client); !status.ok()) return status;
  if (IsCrossOrigin(request)) {
    return Fail(Reason::kPermissionDenied, "Origin",
                "requests from web pages of another origin are refused");
  }
  // A load balancer's check has no token, and may have any Host.
  if (request.path == kHealthPath) return Principal();
  const std::string authorization =
      front_.access->has_policy() ? request.Header("authorization") : "";
  if (authorization.empty() && HasForeignHost(client, request)) {
    return Fail(Reason::kPermissionDenied, "Host",
                "Host must be localhost or a loopback address; other names need TLS, a token of "
                "--policy, or --behind-proxy");
  }
  if (!front_.access->has_policy()) return Principal();
  return front_.access->Authenticate(client.identity->peer, authorization);
}

// After DNS rebinding a page has our origin, under its own name. It would reject our certificate.
// Beyond loopback any name can be ours, but a browser's POST still gives itself away by its Origin.
bool HttpRouter::HasForeignHost(const HttpClient& client, const HttpRequest& request) const {
  if (!request.headers.contains("host") || NamesThisHost(request.Header("host"))) return false;
  if (request.headers.contains("origin")) return true;
  return listener_.port != 0 && client.tls() == nullptr && !front_.behind_proxy &&
         IsBoundToLoopback(client.file());
}

absl::Status HttpRouter::CheckRoomToStay(HttpClient& client, int file) const {
  if (file < listener_.first_reserved_file) return absl::OkStatus();
  client.CloseAfterResponse();
  return Fail(Reason::kLimitReached, "connections",
              "the daemon has too few file descriptors left for another wait or hold (ulimit -n, "
              "LimitNOFILE=)");
}

absl::Status HttpRouter::Acquire(const Request& request) {
  v1::AcquireRequest message;
  absl::Status status = DecodeAcquire(request.http.body, message);
  if (status.ok() && DurationOf(message.wait()) > absl::ZeroDuration())
    status = CheckRoomToStay(request.client, request.client.file());
  if (!status.ok()) return status;
  message.set_traceparent(request.http.Header("traceparent"));
  absl::StatusOr<engine::Acquire> command =
      ToAcquire(std::move(message), request.head, front_.default_namespace);
  if (!command.ok()) return command.status();
  command->owner = IdempotentOwner(request.idempotency_key, request.http.path,
                                   request.head.principal, command->name);
  command->command_id = IdempotentCommandId(request.idempotency_key, request.http.path);
  command->client = SessionlessClientOf(front_, *request.client.identity, HeadersOf(request.http),
                                        request.head.principal);
  StartCommandCall(request, request.client, *std::move(command));
  return absl::OkStatus();
}

absl::Status HttpRouter::Hold(const Request& request) {
  v1::HoldRequest message;
  absl::Status status = DecodeHold(request.http.body, message);
  if (status.ok()) status = CheckRoomToStay(request.client, request.client.file());
  // Watching the process takes a second file, long after the connection got its own.
  if (status.ok() && message.process().pid() != 0 && !front_.behind_proxy)
    status = CheckRoomToStay(request.client, NextProcessFile(request.client.file()));
  if (!status.ok()) return status;
  message.set_traceparent(request.http.Header("traceparent"));
  message.set_command_id(request.idempotency_key);
  HoldCall::Start(request, &holds_, message, *request.client.identity, HeadersOf(request.http),
                  HoldResponderFor(request.client));
  return absl::OkStatus();
}

absl::Status HttpRouter::Renew(const Request& request) {
  v1::RenewRequest message;
  if (absl::Status status = DecodeRenew(request.http.body, message); !status.ok()) return status;
  // A renewal is safe to repeat, so it needs no command id.
  absl::StatusOr<engine::Renew> command =
      ToRenew(std::move(message), request.head, front_.default_namespace);
  if (!command.ok()) return command.status();
  StartCommandCall(request, request.client, *std::move(command));
  return absl::OkStatus();
}

absl::Status HttpRouter::Release(const Request& request) {
  LockHandle handle;
  if (absl::Status status = DecodeRelease(request.http.body, handle); !status.ok()) return status;
  StartReleaseCall(request, &holds_, std::move(handle), request.idempotency_key,
                   *request.client.identity, HeadersOf(request.http),
                   ReleaseResponderFor(request.client));
  return absl::OkStatus();
}

absl::Status HttpRouter::ForceRelease(const Request& request) {
  v1::ForceReleaseRequest message;
  if (absl::Status status = DecodeForceRelease(request.http.body, message); !status.ok())
    return status;
  absl::StatusOr<engine::ForceRelease> command =
      ToForceRelease(std::move(message), request.head, front_.default_namespace);
  if (!command.ok()) return command.status();
  // The engine refuses a caller without the right. That has an audit line of its own.
  AuditResult audit;
  if (front_.access->Allows(request.principal, engine::Action::kForceRelease, command->name))
    audit = Audit(*command, request.client.identity->peer.address);
  StartCommandCall(request, request.client, *std::move(command), std::move(audit));
  return absl::OkStatus();
}

absl::Status HttpRouter::Inspect(const Request& request) {
  v1::InspectRequest message;
  if (absl::Status status = DecodeInspect(request.http.query, message); !status.ok()) return status;
  StartCommandCall(request, request.client,
                   engine::Inspect{request.head,
                                   {NamespaceOr(message.namespace_(), front_.default_namespace),
                                    message.key()}});
  return absl::OkStatus();
}

}  // namespace holdfast::server
