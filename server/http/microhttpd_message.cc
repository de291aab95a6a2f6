// SPDX-License-Identifier: Apache-2.0
#include "server/http/microhttpd_message.h"

#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"

namespace holdfast::server {
namespace {

MHD_Result CollectValue(void* into, MHD_ValueKind kind, const char* name, size_t name_size,
                        const char* value, size_t value_size) {
  std::string key(name, name_size);
  if (kind == MHD_HEADER_KIND) absl::AsciiStrToLower(&key);
  static_cast<HttpRequest::Values*>(into)->emplace(
      std::move(key), value == nullptr ? "" : std::string(value, value_size));
  return MHD_YES;
}

// RFC 9112, 3.2.2.
void SplitAbsoluteTarget(HttpRequest& request) {
  for (const absl::string_view scheme : {"http://", "https://"}) {
    if (!absl::StartsWithIgnoreCase(request.path, scheme)) continue;
    const std::string rest = request.path.substr(scheme.size());
    const size_t slash = rest.find('/');
    request.headers.erase("host");
    request.headers.emplace("host", rest.substr(0, slash));
    request.path = slash == std::string::npos ? "/" : rest.substr(slash);
  }
}

}  // namespace

int FileOf(MHD_Connection* connection) {
  return MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
}

HttpRequest ReadRequestHead(MHD_Connection* connection, const char* method, const char* path) {
  HttpRequest request;
  request.method = method;
  request.path = path;
  MHD_get_connection_values_n(connection, MHD_HEADER_KIND, CollectValue, &request.headers);
  MHD_get_connection_values_n(connection, MHD_GET_ARGUMENT_KIND, CollectValue, &request.query);
  SplitAbsoluteTarget(request);
  return request;
}

bool DeclaresLongBody(const HttpRequest& request) {
  uint64_t length = 0;
  return absl::SimpleAtoi(request.Header("content-length"), &length) && length > kMaxHttpBodyBytes;
}

bool HasUnknownTransferCoding(const HttpRequest& request) {
  return request.headers.contains("transfer-encoding") &&
         !absl::EqualsIgnoreCase(request.Header("transfer-encoding"), "chunked");
}

MHD_Result SendResponse(MHD_Connection* connection, HttpResponse response) {
  return SendResponse(connection, response,
                      MHD_create_response_from_buffer(response.body.size(), response.body.data(),
                                                      MHD_RESPMEM_MUST_COPY));
}

MHD_Result SendResponse(MHD_Connection* connection, const HttpResponse& head, MHD_Response* body) {
  if (body == nullptr) return MHD_NO;
  MHD_add_response_header(body, "Content-Type", head.content_type.c_str());
  MHD_add_response_header(body, "X-Content-Type-Options", "nosniff");
  MHD_add_response_header(body, "Cache-Control", "no-store");
  for (const auto& [name, value] : head.headers) {
    MHD_add_response_header(body, name.c_str(), value.c_str());
  }
  const MHD_Result queued = MHD_queue_response(connection, head.status, body);
  MHD_destroy_response(body);
  return queued;
}

}  // namespace holdfast::server
