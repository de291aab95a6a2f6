// SPDX-License-Identifier: Apache-2.0
#include "server/fleet/answer_queue.h"
#include "server/fleet/job_slots.h"

#include <algorithm>
#include <utility>

namespace holdfast::server {
namespace {

constexpr size_t kMaxHeldAnswers = 4096;
constexpr size_t kMaxCachedClients = 4096;
constexpr absl::Duration kClientCacheTime = absl::Seconds(1);
// Short, because a new client's entry may be on its way.
constexpr absl::Duration kUnknownClientCacheTime = absl::Milliseconds(100);

engine::NotAcquired* BusyAnswerIn(engine::Reply& reply) {
  auto* const of_set = std::get_if<engine::NoneGranted>(&reply.result);
  return of_set != nullptr ? &of_set->why : std::get_if<engine::NotAcquired>(&reply.result);
}

void AskForClients(const std::vector<HolderState>& holders, ViewQuery& query) {
  for (const HolderState& holder : holders) {
    if (const SharedText id = ClientIdOf(holder); !id.empty()) query.clients.emplace(id);
  }
}

void AskForKey(const engine::InspectAnswer& key, ViewQuery& query) {
  AskForClients(key.report.holders, query);
  query.daemons = std::max(query.daemons, ViewQuery::Daemons::kOfOthers);
  query.waiters = query.waiters || !key.report.free() || !key.report.line.empty() ||
                  key.report.pinned || key.grace_remaining > absl::ZeroDuration();
  if (key.history == nullptr) return;
  query.history.insert(HistoryNameOf(key.report.name));
  for (std::string& entry : JobEventEntriesOf(key.report.name))
    query.history.insert(std::move(entry));
  query.daemons = ViewQuery::Daemons::kAll;
}

void AskForAnswer(engine::Event& event, ViewQuery& query) {
  auto& reply = std::get<engine::Reply>(event.body);
  if (const engine::NotAcquired* const busy = BusyAnswerIn(reply)) {
    AskForClients(busy->holders, query);
  } else if (const auto* const key = std::get_if<engine::InspectAnswer>(&reply.result)) {
    AskForKey(*key, query);
  } else {
    const auto& page = std::get<engine::ListAnswer>(reply.result);
    for (const auto& one : page.keys) AskForKey(one, query);
    if (!page.range.has_value()) return;
    query.daemons = std::max(query.daemons, ViewQuery::Daemons::kOfOthers);
    query.waiters = true;
  }
}

void CompleteAnswer(engine::Event& event, const FleetView& view) {
  auto& reply = std::get<engine::Reply>(event.body);
  if (engine::NotAcquired* const busy = BusyAnswerIn(reply)) {
    busy->clients = ClientsOf(busy->holders, view);
  } else if (auto* const key = std::get_if<engine::InspectAnswer>(&reply.result)) {
    CompleteInspection(*key, view);
  } else {
    CompleteListing(std::get<engine::ListAnswer>(reply.result), view);
  }
}

}  // namespace

AnswerQueue::AnswerQueue(const FleetContext* context, absl::Duration timeout,
                         std::vector<engine::Event>* ready)
    : context_(*context),
      timeout_(timeout),
      ready_(*ready),
      timer_(context->loop, [this] { EndLookup(); }) {}

bool AnswerQueue::Hold(engine::Event& event) {
  ViewQuery query;
  AskForAnswer(event, query);
  FleetView known;
  const bool complete =
      AddKnownClients(query.clients, known) && query.daemons == ViewQuery::Daemons::kNone;
  if (complete || waiting_.size() >= kMaxHeldAnswers) {
    CompleteAnswer(event, known);
    return false;
  }
  waiting_.push_back(std::move(event));
  return true;
}

bool AnswerQueue::AddKnownClients(const std::set<std::string>& ids, FleetView& view) const {
  bool all = true;
  for (const SharedText id : ids) {
    const std::optional<engine::SessionPresence> session = context_.engine.FindSession(id);
    const auto cached = cache_.find(id);
    if (session.has_value() && session->connected && session->client != nullptr) {
      view.clients[id] = session->client;
    } else if (cached != cache_.end() && cached->second.until > context_.clock.Now()) {
      if (cached->second.client != nullptr) view.clients[id] = cached->second.client;
    } else {
      all = false;
    }
  }
  return all;
}

void AnswerQueue::BeginLookup() {
  looked_up_ = std::exchange(waiting_, {});
  ViewQuery query;
  for (engine::Event& event : looked_up_) AskForAnswer(event, query);
  view_ = NewView(context_);
  AddKnownClients(query.clients, *view_);
  timer_.Start(timeout_);
  ReadView(context_, query, view_,
           [this, ids = query.clients](const FleetView& view, const absl::Status&) {
             if (cache_.size() >= kMaxCachedClients) cache_.clear();
             const BootTime now = context_.clock.Now();
             for (const std::string& id : ids) {
               CachedClient& cached = cache_[id];
               if (const auto found = view.clients.find(id); found == view.clients.end()) {
                 cached = {nullptr, now + kUnknownClientCacheTime};
               } else if (cached.until <= now || cached.client == nullptr) {
                 cached = {found->second, now + kClientCacheTime};
               }
             }
             if (&view == view_.get()) EndLookup();
           });
}

void AnswerQueue::EndLookup() {
  timer_.Stop();
  for (engine::Event& event : std::exchange(looked_up_, {})) {
    CompleteAnswer(event, *view_);
    ready_.push_back(std::move(event));
  }
  view_ = nullptr;
}

void AnswerQueue::Release(uint64_t channel, std::vector<engine::Event>& to) {
  const auto stays = [channel](const engine::Event& event) {
    return channel != 0 && event.channel != channel;
  };
  for (std::vector<engine::Event>* const held : {&looked_up_, &waiting_}) {
    const auto released = std::stable_partition(held->begin(), held->end(), stays);
    std::move(released, held->end(), std::back_inserter(to));
    held->erase(released, held->end());
  }
}

}  // namespace holdfast::server
