// SPDX-License-Identifier: Apache-2.0
#include "server/http/client.h"

#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/config/connection_limits.h"
#include "server/http/microhttpd_message.h"
#include "server/http/responses.h"
#include "src/base/durations.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

constexpr absl::Duration kRequestTimeout = absl::Seconds(5);
// Longer than the 60 s for which proxies usually keep a connection, so that they close it first.
constexpr absl::Duration kIdleTimeout = absl::Seconds(75);
// Closing a socket with unread input resets it, and the client would miss the response.
constexpr absl::Duration kDiscardTime = absl::Seconds(1);
constexpr size_t kStreamBlockBytes = 512;
// The response's headers must fit into the rest of the connection's memory, or a grant is not sent.
constexpr size_t kMaxHeadBytes = size_t{14} << 10;

// The memory that libmicrohttpd uses for a request's head. It copies cookies to parse them.
size_t HeadBytes(MHD_Connection* connection, const HttpRequest& request) {
  constexpr size_t kBytesPerValue = 64;
  const size_t values =
      request.headers.size() + request.query.size() +
      static_cast<size_t>(MHD_get_connection_values(connection, MHD_COOKIE_KIND, nullptr, nullptr));
  return MHD_get_connection_info(connection, MHD_CONNECTION_INFO_REQUEST_HEADER_SIZE)->header_size +
         request.Header("cookie").size() + values * kBytesPerValue;
}

void SetSocketOption(int socket, int level, int name, int64_t value) {
  const int narrow = static_cast<int>(value);
  setsockopt(socket, level, name, &narrow, sizeof narrow);
}

// Whether a TCP peer has acknowledged everything that was sent, but has no room for more.
bool IsWindowClosed(int socket) {
  int unsent = 0;
  tcp_info info = {};
  socklen_t size = sizeof info;
  return getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &size) == 0 && info.tcpi_unacked == 0 &&
         ioctl(socket, SIOCOUTQNSD, &unsent) == 0 && unsent > 0;
}

// PHP's fopen returns nothing of a chunked body until its buffer is full, and other clients do that
// with a body that is not chunked. fopen asks to close, but so does a proxy on any client's behalf.
// HTTP libraries, unlike fopen, also name the encodings that they accept.
bool AvoidsChunks(const HttpRequest& request) {
  return absl::EqualsIgnoreCase(request.Header("connection"), "close") &&
         !request.headers.contains("accept-encoding");
}

}  // namespace

HttpClient::HttpClient(MHD_Connection* connection, bool* has_work)
    : connection_(connection), file_(FileOf(connection)), has_work_(*has_work) {
  Enter(State::kNew, kRequestTimeout);
  // Nothing is sent during a wait, so only probes notice that the client's host has vanished.
  SetSocketOption(file_, SOL_SOCKET, SO_KEEPALIVE, 1);
  for (const int option : {TCP_KEEPIDLE, TCP_KEEPINTVL}) {
    SetSocketOption(file_, IPPROTO_TCP, option, absl::ToInt64Seconds(kKeepaliveTimeout) / 2);
  }
}

gnutls_session_t HttpClient::tls() const {
  const auto* const info = MHD_get_connection_info(connection_, MHD_CONNECTION_INFO_GNUTLS_SESSION);
  return info == nullptr ? nullptr : static_cast<gnutls_session_t>(info->tls_session);
}

void HttpClient::Enter(State state, absl::Duration timeout) {
  state_ = state;
  timeout_ = Countdown(timeout);
}

void HttpClient::Defer(bool cancellable, std::function<void()> on_gone) {
  cancellable_ = cancellable;
  on_gone_ = std::move(on_gone);
}

bool HttpClient::HasHungUp() const {
  pollfd socket = {file_, POLLRDHUP, 0};
  return poll(&socket, 1, 0) > 0;
}

void HttpClient::Respond(HttpResponse response) {
  response_ = std::move(response);
  EndStream();
}

void HttpClient::BeginStream(HttpResponse response) {
  stream_ = std::exchange(response.body, {});
  response_ = std::move(response);
  CloseAfterResponse();  // PHP's streams read until the connection ends
  Enter(State::kStreaming);
  Resume();
}

void HttpClient::Write(absl::string_view text) {
  absl::StrAppend(&*stream_, text);
  Resume();
}

void HttpClient::WriteUnlessBehind(absl::string_view text) {
  // The user timeout also ends a connection whose peer is alive and merely does not read.
  if (IsWindowClosed(file_)) return SetSocketOption(file_, IPPROTO_TCP, TCP_USER_TIMEOUT, 0);
  if (stream_->empty()) Write(text);
}

void HttpClient::EndStream() {
  Enter(State::kSending, kKeepaliveTimeout);
  Resume();
  Defer(/*cancellable=*/false, nullptr);
}

void HttpClient::OnRequestLine() {
  if (state_ <= State::kIdle) Enter(State::kHeaders, kRequestTimeout);
}

MHD_Result HttpClient::OnRequestData(const char* method, const char* path, absl::string_view data,
                                     const Handler& handler) {
  if (state_ == State::kRefused && !data.empty()) return MHD_YES;
  if (state_ >= State::kRefused) return MHD_NO;
  if (state_ == State::kHeaders || !data.empty()) {
    if (state_ == State::kHeaders) request_ = ReadRequestHead(connection_, method, path);
    state_ = State::kBody;
    absl::StrAppend(&request_.body, data);
    if (request_.body.size() > kMaxHttpBodyBytes || DeclaresLongBody(request_)) {
      RefuseIncomplete(413, absl::StrCat("the body is longer than ", kMaxHttpBodyBytes, " bytes"));
    } else if (HeadBytes(connection_, request_) > kMaxHeadBytes) {
      RefuseIncomplete(431, absl::StrCat("the headers take more than ", kMaxHeadBytes, " bytes"));
    } else if (HasUnknownTransferCoding(request_)) {
      RefuseIncomplete(501, kUnknownTransferCoding);
    }
    return MHD_YES;
  }
  if (state_ == State::kBody) {
    Enter(State::kHandling);
    avoids_chunks_ = AvoidsChunks(request_);
    handler(*this, std::exchange(request_, {}));
    if (hung_up_) OnHangUp();
  }
  return state_ == State::kClosed ? MHD_NO : SendOrSuspend();
}

MHD_Result HttpClient::SendOrSuspend() {
  if (!response_.has_value()) {
    Suspend();
    return MHD_YES;
  }
  HttpResponse response = *std::exchange(response_, std::nullopt);
  if (!keeps_alive_) response.headers.emplace_back("Connection", "close");
  if (!stream_.has_value()) return SendResponse(connection_, std::move(response));
  MHD_Response* const body = MHD_create_response_from_callback(MHD_SIZE_UNKNOWN, kStreamBlockBytes,
                                                               ReadStream, this, nullptr);
  if (body != nullptr && avoids_chunks_)
    MHD_set_response_options(body, MHD_RF_HTTP_VERSION_1_0_ONLY, MHD_RO_END);
  return SendResponse(connection_, response, body);
}

ssize_t HttpClient::ReadStream(void* client, uint64_t /*offset*/, char* buffer, size_t capacity) {
  HttpClient& self = *static_cast<HttpClient*>(client);
  if (self.state_ == State::kClosed) return MHD_CONTENT_READER_END_WITH_ERROR;
  const size_t size = self.stream_->copy(buffer, capacity);
  self.stream_->erase(0, size);
  if (size == 0 && self.state_ == State::kSending) return MHD_CONTENT_READER_END_OF_STREAM;
  if (size == 0) self.Suspend();
  return static_cast<ssize_t>(size);
}

void HttpClient::OnRequestEnd() {
  if (state_ == State::kSending && !hung_up_ && !stream_.has_value())
    return Enter(State::kIdle, kIdleTimeout);
  // libmicrohttpd stops polling a connection that ReadStream has ended, and would free it only
  // after all older ones. It visits a connection with a timeout of its own in every run.
  MHD_set_connection_option(connection_, MHD_CONNECTION_OPTION_TIMEOUT, 1U);
  has_work_ = true;
  Close();
}

void HttpClient::OnHangUp() {
  hung_up_ = true;
  if (!cancellable_) return;
  // A half-close looks like a disconnect, but that client still reads.
  if (state_ == State::kHandling) {
    WriteLastResponse(Problem(400, Fail(Reason::kCancelled, "",
                                        "the client closed its side of the connection, which "
                                        "cancels an acquire or a hold")));
  }
  Close();
}

bool HttpClient::IsInHandshake() const {
  if (state_ != State::kNew || tls() == nullptr) return false;
  char* const description = gnutls_session_get_desc(tls());  // null until the handshake has ended
  const bool has_ended = description != nullptr;
  gnutls_free(description);
  return !has_ended;
}

bool HttpClient::SuspendHandshake() {
  if (!IsInHandshake()) return false;
  Suspend();
  return true;
}

bool HttpClient::ResumeHandshake() {
  if (!IsInHandshake()) return false;
  Resume();
  return true;
}

void HttpClient::Tick() {
  if (!timeout_.Tick()) return;
  const bool incomplete = state_ == State::kHeaders || state_ == State::kBody ||
                          (state_ == State::kNew && tls() == nullptr);
  if (!incomplete) return Close();
  RefuseIncomplete(408, absl::StrCat("the request's ", state_ == State::kBody ? "body" : "headers",
                                     " did not arrive within ", DurationText(kRequestTimeout)));
}

void HttpClient::RefuseIncomplete(unsigned status, absl::string_view why) {
  WriteLastResponse(Problem(status, Fail(Reason::kInvalidField, "", why)));
}

// libmicrohttpd cannot respond in the middle of a request, so this writes to the socket itself.
void HttpClient::WriteLastResponse(const HttpResponse& response) {
  const std::string text =
      absl::StrCat("HTTP/1.1 ", response.status, " ", MHD_get_reason_phrase_for(response.status),
                   "\r\nConnection: close\r\nContent-Type: ", response.content_type,
                   "\r\nContent-Length: ", response.body.size(), "\r\n\r\n", response.body);
  if (tls() != nullptr) {
    gnutls_record_send(tls(), text.data(), text.size());
    gnutls_bye(tls(), GNUTLS_SHUT_WR);
  } else {
    send(file_, text.data(), text.size(), MSG_NOSIGNAL);
  }
  shutdown(file_, SHUT_WR);
  Enter(State::kRefused, kDiscardTime);
}

void HttpClient::Close() {
  // Without close_notify the client takes the end for an attack, or its last response for cut off.
  if (tls() != nullptr && state_ < State::kRefused && !IsInHandshake())
    gnutls_bye(tls(), GNUTLS_SHUT_WR);
  Enter(State::kClosed);
  shutdown(file_, SHUT_RDWR);  // libmicrohttpd notices this, and closes the file
  Resume();
  if (const std::function<void()> on_gone = std::exchange(on_gone_, nullptr)) on_gone();
}

void HttpClient::Suspend() {
  if (!std::exchange(suspended_, true)) MHD_suspend_connection(connection_);
}

void HttpClient::Resume() {
  if (!std::exchange(suspended_, false)) return;
  MHD_resume_connection(connection_);
  has_work_ = true;
}

}  // namespace holdfast::server
