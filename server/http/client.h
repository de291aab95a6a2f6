// SPDX-License-Identifier: Apache-2.0
//
// One connection to the HTTP API, which carries one request at a time. It is suspended in
// libmicrohttpd whenever it has a request and nothing to send.
#pragma once

#include <gnutls/gnutls.h>
#include <microhttpd.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "server/front/connection.h"
#include "server/http/countdown.h"
#include "server/http/message.h"

namespace holdfast::server {

// Used only on the HTTP thread. A handler may keep a pointer until it calls Respond or EndStream,
// or until `on_gone` is called.
class HttpClient {
 public:
  using Handler = std::function<void(HttpClient&, const HttpRequest&)>;

  // Sets `*has_work` whenever libmicrohttpd must run again.
  HttpClient(MHD_Connection* connection, bool* has_work);

  // ---- For handlers.
  int file() const { return file_; }
  gnutls_session_t tls() const;  // null: plaintext

  // A handler that does not respond at once must call this. A half-close counts as a disconnect
  // only if the request is `cancellable`.
  void Defer(bool cancellable, std::function<void()> on_gone);
  // Asks the kernel, so it can be true before `on_gone` is called.
  bool HasHungUp() const;
  void CloseAfterResponse() { keeps_alive_ = false; }

  void Respond(HttpResponse response);
  // Sends the response and leaves its body open.
  void BeginStream(HttpResponse response);
  void Write(absl::string_view text);
  // Drops the text if the client does not keep up, and keeps such a client connected.
  void WriteUnlessBehind(absl::string_view text);
  void EndStream();

  std::unique_ptr<Connection> identity;  // set by the handler of the first request

  // ---- For the transport.
  void OnRequestLine();
  // Called for the headers, for each part of the body, at its end, and after a resume.
  MHD_Result OnRequestData(const char* method, const char* path, absl::string_view data,
                           const Handler& handler);
  void OnRequestEnd();
  void OnHangUp();
  void Tick();  // of the timeouts
  // Each returns false, and does nothing, unless a TLS handshake is in progress.
  bool SuspendHandshake();
  bool ResumeHandshake();
  bool owes_response() const { return state_ >= State::kHandling && state_ <= State::kSending; }
  void Close();

 private:
  enum class State {
    kNew,
    kIdle,
    kHeaders,
    kBody,
    kHandling,
    kStreaming,
    kSending,
    kRefused,
    kClosed
  };

  void Enter(State state, absl::Duration timeout = absl::InfiniteDuration());
  MHD_Result SendOrSuspend();
  static ssize_t ReadStream(void* client, uint64_t offset, char* buffer, size_t capacity);
  bool IsInHandshake() const;
  void RefuseIncomplete(unsigned status, absl::string_view why);
  void WriteLastResponse(const HttpResponse& response);
  void Suspend();
  void Resume();

  MHD_Connection* const connection_;
  const int file_;
  bool& has_work_;
  State state_ = State::kNew;
  Countdown timeout_;
  bool suspended_ = false;
  bool hung_up_ = false;
  bool keeps_alive_ = true;
  bool avoids_chunks_ = false;
  bool cancellable_ = false;
  std::function<void()> on_gone_;
  HttpRequest request_;
  std::optional<HttpResponse> response_;  // until libmicrohttpd has it
  std::optional<std::string> stream_;     // the unsent part of a streamed body
};

}  // namespace holdfast::server
