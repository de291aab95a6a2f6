// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/sessionless_client.h"

#include <utility>

#include "client/lib/command_book.h"
#include "server/codec/convert.h"
#include "server/session/command_decoder.h"

namespace holdfast::sim {
namespace {

// A call's deadline, beyond its wait.
constexpr Nanos kCallTimeout = 5 * kSecond;

engine::Command Decode(const v1::SessionCommand& command) {
  v1::SessionRequest message;
  *message.add_commands() = command;
  message.mutable_commands(0)->set_request_id(1);
  server::DecodedCommands decoded;
  server::CommandDecoder({}, "default").Decode(message, {}, {}, decoded);
  return std::move(decoded.commands.at(0));
}

v1::SessionReply Unreachable() {
  v1::SessionReply reply;
  reply.mutable_error()->set_reason(v1::ERROR_REASON_STORE_UNREACHABLE);
  return reply;
}

}  // namespace

absl::Duration SessionlessClient::TimeLeft(const Hold& hold) {
  return hold.validity.has_value() ? hold.validity->until() - process().Now()
                                   : absl::ZeroDuration();
}

void SessionlessClient::OnValidity(Hold& hold, const client::GrantTimes& times) {
  checker_.NoteChange();
  if (hold.validity.has_value()) return hold.validity->OnGrantAgain(sent_, times);
  hold.validity.emplace(sent_, times);
}

bool SessionlessClient::Prepare() {
  for (size_t i = holds().size(); i-- > 0;) {
    if (!Relies(holds()[i])) OnLost(std::string(holds()[i].hold_id), {});
  }
  return true;
}

void SessionlessClient::Exit(bool noticed) {
  for (const auto& [id, call] : calls_) Cancel(id);
  Client::Exit(noticed);
}

void SessionlessClient::Send(const Request& request) {
  Call& call = calls_[request.id] = {request.command, fleet_.AnyAddress()};
  const bool repeats = workload_.erratic && !request.command.has_renew() && world_.Chance(0.2);
  if (repeats || !workload_.erratic || world_.Chance(0.2)) {
    const std::string id = absl::StrCat("a-command-of-", name(), ".", request.id);
    v1::SessionCommand& command = call.command;
    if (command.has_acquire()) command.mutable_acquire()->set_command_id(id);
    if (command.has_acquire_all()) command.mutable_acquire_all()->set_command_id(id);
    if (command.has_release()) command.mutable_release()->set_command_id(id);
  }
  Attempt(request.id);
  if (!repeats) return;
  process().After(world_.Millis(0, 600), [this, id = request.id] {
    checker_.Count("sessionless retries");
    Attempt(id);
  });
}

void SessionlessClient::Cancel(uint64_t request_id) {
  Call& call = calls_.at(request_id);
  call.finished = true;
  for (Connection* connection : std::exchange(call.attempts, {})) {
    if (!connection->client.closed) connection->CloseByClient();
  }
}

void SessionlessClient::Attempt(uint64_t request_id) {
  Call& call = calls_.at(request_id);
  Daemon* const daemon = fleet_.At(call.address);
  const auto fail = [this, request_id] { OnResponse(request_id, nullptr, {}, Unreachable()); };
  if (daemon == nullptr || link(call.address).refuses_for() > 0) return process().After(0, fail);
  Connection& connection = link(call.address).Connect(&process());
  connection.client.on_break = fail;
  call.attempts.push_back(&connection);
  daemon->Call(connection, Decode(call.command),
               [this, request_id, daemon, sent = process().Now()](const engine::Event& event) {
                 v1::SessionEvent response;
                 server::ToMessage(event, response);
                 OnResponse(request_id, daemon, sent, response.reply());
               });
  // A slow call is given up, also one that a frozen daemon has not read yet.
  const Nanos deadline = ToNanos(client::WaitOf(call.command)) + kCallTimeout;
  process().After(deadline, [&connection, fail] {
    if (connection.client.closed) return;
    connection.CloseByClient();
    fail();
  });
}

void SessionlessClient::RetryAsExclusive(v1::SessionCommand command,
                                         const std::string& shared_hold) {
  checker_.Count("retries with other terms");
  command.mutable_acquire()->set_mode(v1::MODE_EXCLUSIVE);
  command.mutable_acquire()->clear_wait();
  const size_t address = fleet_.AnyAddress();
  fleet_.At(address)->Call(link(address).Connect(&process()), Decode(command),
                           [this, shared_hold](const engine::Event& event) {
                             const auto* const grant = ResultOf<engine::Grant>(event);
                             if (grant != nullptr && grant->hold_id == shared_hold) {
                               Fail("an exclusive acquire got the shared hold ", shared_hold);
                             }
                           });
}

void SessionlessClient::OnResponse(uint64_t request_id, const Daemon* daemon, BootTime sent,
                                   const v1::SessionReply& reply) {
  Call& call = calls_.at(request_id);
  if (reply.acquire().has_grant()) {
    const std::string& hold_id = reply.acquire().grant().hold_id();
    const std::string& first = call.granted.try_emplace(daemon, hold_id).first->second;
    // Another daemon may have granted the retry anew, and this one then finds that hold.
    if (first != hold_id && call.granted.size() == 1 && workload_.erratic) {
      Fail("a command was run twice: ", first, " and ", hold_id);
    }
  }
  if (call.finished) return;
  if (!workload_.erratic && !settling() && call.command.has_acquire() && world_.Chance(0.4)) {
    checker_.Count("sessionless retries");
    call.address = fleet_.AnyAddress();
    return process().After(world_.Millis(1, 1000), [this, request_id] { Attempt(request_id); });
  }
  if (workload_.retries_with_other_terms && reply.acquire().grant().mode() == v1::MODE_SHARED) {
    RetryAsExclusive(call.command, reply.acquire().grant().hold_id());
  }
  call.finished = true;
  Prepare();  // a late response revives no hold
  sent_ = sent;
  OnReply(request_id, reply);
}

}  // namespace holdfast::sim
