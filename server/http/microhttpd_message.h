// SPDX-License-Identifier: Apache-2.0
//
// Converts between libmicrohttpd's requests and responses and ours.
#pragma once

#include <microhttpd.h>

#include "server/http/message.h"

namespace holdfast::server {

inline constexpr size_t kMaxHttpBodyBytes = size_t{16} << 10;
inline constexpr char kHttpsPriorities[] = "NORMAL:-VERS-TLS1.0:-VERS-TLS1.1";
inline constexpr char kUnknownTransferCoding[] = "Transfer-Encoding must be chunked, or absent";

int FileOf(MHD_Connection* connection);

// The method, path, query and headers. The host of an absolute target replaces the Host header.
HttpRequest ReadRequestHead(MHD_Connection* connection, const char* method, const char* path);
bool DeclaresLongBody(const HttpRequest& request);
// libmicrohttpd would wait for the end of such a body until the connection is closed.
bool HasUnknownTransferCoding(const HttpRequest& request);

MHD_Result SendResponse(MHD_Connection* connection, HttpResponse response);
// Sends `body`, which it takes over, with the status and headers of `head`.
MHD_Result SendResponse(MHD_Connection* connection, const HttpResponse& head, MHD_Response* body);

}  // namespace holdfast::server
