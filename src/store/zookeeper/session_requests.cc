// SPDX-License-Identifier: Apache-2.0
//
// From requests to the C client's calls, and from its callbacks to answers.
#include <utility>

#include "src/store/zookeeper/session.h"

namespace holdfast::zookeeper {
namespace {

struct NodeCall {
  const Session* session;
  OnAnswer on_answer;
};

// With what the client puts a transaction's outcome into.
struct TransactionCall {
  const Session* session;
  OnOutcome on_outcome;
  std::vector<zoo_op_result_t> results;
  struct Stat stat = {};
  std::string created = {};
};

void Finish(const void* data, Answer answer) {
  const std::unique_ptr<const NodeCall> call(static_cast<const NodeCall*>(data));
  if (call->on_answer != nullptr && !call->session->ended()) call->on_answer(std::move(answer));
}

void OnData(int code, const char* value, int size, const struct Stat* stat, const void* call) {
  Answer answer{.code = code};
  if (code == ZOK && value != nullptr && size > 0) {
    answer.data.assign(value, static_cast<size_t>(size));
  }
  if (code == ZOK) answer.stat = *stat;
  Finish(call, std::move(answer));
}

void OnStat(int code, const struct Stat* stat, const void* call) {
  Answer answer{.code = code};
  if (code == ZOK) answer.stat = *stat;
  Finish(call, std::move(answer));
}

void OnChildren(int code, const struct String_vector* names, const void* call) {
  Answer answer{.code = code};
  if (code == ZOK) answer.children.assign(names->data, names->data + names->count);
  Finish(call, std::move(answer));
}

void OnCreated(int code, const char* path, const struct Stat* stat, const void* call) {
  Answer answer{.code = code};
  if (code == ZOK) {
    answer.path = path;
    answer.stat = *stat;
  }
  Finish(call, std::move(answer));
}

void OnTransaction(int code, const void* data) {
  const std::unique_ptr<TransactionCall> call(
      const_cast<TransactionCall*>(static_cast<const TransactionCall*>(data)));
  Outcome outcome{.code = code, .stat = call->stat, .created = call->created.c_str()};
  while (code != ZOK && outcome.failed_step + 1 < call->results.size() &&
         call->results[outcome.failed_step].err != code) {
    ++outcome.failed_step;
  }
  if (call->on_outcome != nullptr && !call->session->ended()) call->on_outcome(std::move(outcome));
}

void Refuse(NodeCall* call, int code) { Finish(call, {.code = code}); }
void Refuse(TransactionCall* call, int code) { OnTransaction(code, call); }

}  // namespace

const ACL_vector* Session::acl() const {
  return options_.login.empty() ? &ZOO_OPEN_ACL_UNSAFE : &ZOO_CREATOR_ALL_ACL;
}

template <typename Call>
void Session::Ask(Call* call, const std::function<int(const void* call)>& send) {
  asked_ = true;
  const int code = takes_requests() ? send(call) : ZCLOSING;
  if (code == ZOK) return;
  refused_.push_back([call, code] { Refuse(call, code); });
  timer_.Start(absl::ZeroDuration());
}

void Session::Get(const std::string& path, bool watch, OnAnswer on_answer) {
  Ask(new NodeCall{this, std::move(on_answer)}, [&](const void* call) {
    return zoo_awget(handle_, path.c_str(), watch ? OnWatch : nullptr, this, OnData, call);
  });
}

void Session::Exists(const std::string& path, bool watch, OnAnswer on_answer) {
  Ask(new NodeCall{this, std::move(on_answer)}, [&](const void* call) {
    return zoo_awexists(handle_, path.c_str(), watch ? OnWatch : nullptr, this, OnStat, call);
  });
}

void Session::Children(const std::string& path, bool watch, OnAnswer on_answer) {
  Ask(new NodeCall{this, std::move(on_answer)}, [&](const void* call) {
    return zoo_awget_children(handle_, path.c_str(), watch ? OnWatch : nullptr, this, OnChildren,
                              call);
  });
}

void Session::Create(const std::string& path, int mode, OnAnswer on_answer) {
  Ask(new NodeCall{this, std::move(on_answer)}, [&](const void* call) {
    return zoo_acreate2(handle_, path.c_str(), "", 0, acl(), mode, OnCreated, call);
  });
}

void Session::Set(const std::string& path, OnAnswer on_answer) {
  Ask(new NodeCall{this, std::move(on_answer)},
      [&](const void* call) { return zoo_aset(handle_, path.c_str(), "", 0, -1, OnStat, call); });
}

void Session::Delete(const std::string& path, OnAnswer on_answer) {
  Ask(new NodeCall{this, std::move(on_answer)}, [&](const void* call) {
    const auto done = [](int code, const void* data) { Finish(data, {.code = code}); };
    return zoo_adelete(handle_, path.c_str(), -1, done, call);
  });
}

void Session::RemoveWatch(const std::string& path) {
  if (!takes_requests()) return;
  asked_ = true;
  const void_completion_t ignore = [](int, const void*) {};
  // The client declares a pointer to a completion, but calls the argument itself.
  zoo_aremove_all_watches(handle_, path.c_str(), ZWATCHTYPE_DATA, /*local=*/0,
                          reinterpret_cast<void_completion_t*>(ignore), nullptr);
}

void Session::Run(const Transaction& transaction, OnOutcome on_outcome) {
  constexpr size_t kLongestSequence = 12;
  using Kind = Transaction::Step::Kind;
  auto* const call = new TransactionCall{this, std::move(on_outcome), {}};
  call->results.resize(transaction.steps.size());
  std::vector<zoo_op_t> ops(transaction.steps.size());
  for (size_t i = 0; i < ops.size(); ++i) {
    const Transaction::Step& step = transaction.steps[i];
    const auto size = static_cast<int>(step.data.size());
    switch (step.kind) {
      case Kind::kCheck:
        zoo_check_op_init(&ops[i], step.path.c_str(), step.version);
        break;
      case Kind::kCreate:
        call->created.assign(step.path.size() + kLongestSequence, '\0');
        zoo_create_op_init(&ops[i], step.path.c_str(), step.data.data(), size, acl(), step.mode,
                           nullptr, 0);
        break;
      case Kind::kSet:
        zoo_set_op_init(&ops[i], step.path.c_str(), step.data.data(), size, step.version,
                        &call->stat);
        break;
      case Kind::kDelete:
        zoo_delete_op_init(&ops[i], step.path.c_str(), step.version);
        break;
    }
  }
  for (size_t i = ops.size(); i-- > 0;) {
    if (transaction.steps[i].kind != Kind::kCreate) continue;
    ops[i].create_op.buf = call->created.data();
    ops[i].create_op.buflen = static_cast<int>(call->created.size());
    break;
  }
  Ask(call, [&](const void* data) {
    return zoo_amulti(handle_, static_cast<int>(ops.size()), ops.data(), call->results.data(),
                      OnTransaction, data);
  });
}

}  // namespace holdfast::zookeeper
