// SPDX-License-Identifier: Apache-2.0
#include "server/admin/console.h"

#include "absl/cleanup/cleanup.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/admin/console_api.h"
#include "server/admin/embedded_web.h"

namespace holdfast::server {
namespace {

// Each may build a large listing in memory.
constexpr int kMaxApiCalls = 8;

constexpr char kContentSecurityPolicy[] =
    "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
    "require-trusted-types-for 'script'";

HttpResponse ErrorResponse(const absl::Status& status) {
  HttpResponse response{503, absl::StrCat(status.message(), "\n")};
  if (absl::IsInvalidArgument(status)) response.status = 400;
  // A browser would answer 401 with a prompt at each poll.
  if (absl::IsPermissionDenied(status) || absl::IsUnauthenticated(status)) response.status = 403;
  if (absl::IsNotFound(status)) response.status = 404;
  if (absl::IsFailedPrecondition(status)) response.status = 409;
  if (absl::IsResourceExhausted(status)) response.status = 429;
  return response;
}

HttpResponse SignInPrompt(absl::string_view message) {
  return {.status = 401,
          .body = absl::StrCat(message, "\n"),
          .headers = {{"WWW-Authenticate", R"(Basic realm="Holdfast", charset="UTF-8")"}}};
}

HttpResponse WebFile(absl::string_view path) {
  const auto found = [](std::string_view text, const char* type) -> HttpResponse {
    return {200, std::string(text), type, {{"Content-Security-Policy", kContentSecurityPolicy}}};
  };
  if (path == "/") return found(web::kIndex, "text/html; charset=utf-8");
  if (path == "/style.css") return found(web::kStyle, "text/css; charset=utf-8");
  if (path == "/icon.svg") return found(web::kIcon, "image/svg+xml");
  for (const web::File& file : web::kFiles) {
    if (path == absl::StrCat("/", std::string(file.name), ".js")) {
      return found(file.text, "text/javascript; charset=utf-8");
    }
  }
  return {404, "not found; the paths are /, /metrics, /livez, /startupz and /readyz\n"};
}

}  // namespace

HttpResponse Console::Handle(const HttpRequest& request) {
  const absl::StatusOr<ConsoleUser> user = AdmitToConsole(request, *front_.access);
  if (absl::IsUnauthenticated(user.status())) return SignInPrompt(user.status().message());
  if (!user.ok()) return ErrorResponse(user.status());
  if (absl::StartsWith(request.path, "/api/")) return CallApi(*user, request);
  if (request.method != "GET" && request.method != "HEAD") {
    return {.status = 405, .body = "only GET is allowed\n", .headers = {{"Allow", "GET, HEAD"}}};
  }
  if (request.path != "/login") return WebFile(request.path);
  if (front_.access->has_policy() && !user->authenticated) {
    return SignInPrompt("sign in with a token as the password");
  }
  return {.status = 303, .body = "", .headers = {{"Location", "./"}}};
}

HttpResponse Console::CallApi(const ConsoleUser& user, const HttpRequest& request) {
  const absl::Cleanup leave = [this] { --api_calls_; };
  if (++api_calls_ > kMaxApiCalls) {
    return ErrorResponse(absl::ResourceExhaustedError("the console is busy; try again"));
  }
  absl::StatusOr<std::string> body = ConsoleApi(front_, monitor_, user, request).Handle();
  if (!body.ok()) return ErrorResponse(body.status());
  return {200, *std::move(body), "application/json"};
}

}  // namespace holdfast::server
