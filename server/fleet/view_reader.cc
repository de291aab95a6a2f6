// SPDX-License-Identifier: Apache-2.0
#include "server/fleet/view_reader.h"

#include <utility>
#include <vector>

namespace holdfast::server {
namespace {

using Table = Directory::Table;

// Reads that go on at the same time. The last one to finish calls `done`.
class ParallelReads : public std::enable_shared_from_this<ParallelReads> {
 public:
  ParallelReads(Directory* directory, std::shared_ptr<FleetView> view, OnView done)
      : directory_(*directory), view_(std::move(view)), done_(std::move(done)) {}

  void List(Table table) { directory_.List(table, Receiver(table)); }

  void Get(Table table, const std::set<std::string>& names) {
    std::vector<std::string> part;
    for (const std::string& name : names) {
      part.push_back(name);
      if (part.size() < Directory::kMaxNamesPerGet && name != *names.rbegin()) continue;
      directory_.Get(table, std::exchange(part, {}), Receiver(table));
    }
  }

  // Called once after the last List or Get, and once for each of them.
  void Finish(const absl::Status& status) {
    status_.Update(status);
    if (--pending_ > 0) return;
    view_->complete = status_.ok();
    done_(*view_, status_);
  }

 private:
  Directory::OnEntries Receiver(Table table) {
    ++pending_;
    return [self = shared_from_this(), table](const auto& entries) {
      if (entries.ok()) {
        for (const Directory::Entry& entry : *entries) self->view_->Add(table, entry);
      }
      self->Finish(entries.status());
    };
  }

  Directory& directory_;
  const std::shared_ptr<FleetView> view_;
  const OnView done_;
  size_t pending_ = 1;
  absl::Status status_;
};

std::set<std::string> OtherDaemonsIn(const FleetView& view) {
  std::set<std::string> ids;
  for (const auto& [id, client] : view.clients) ids.insert(client->daemon_id);
  for (const auto& [name, by_daemon] : view.waiters) {
    for (const auto& [daemon, waiters] : by_daemon) ids.insert(daemon);
  }
  std::erase_if(ids, [&](const std::string& id) { return id.empty() || id == view.own_id; });
  return ids;
}

}  // namespace

std::shared_ptr<FleetView> NewView(const FleetContext& context) {
  auto view = std::make_shared<FleetView>();
  view->own_id = context.daemon_id;
  view->now = context.Now();
  view->now.boot = view->now.boot + kViewTimeShift;
  return view;
}

void ReadView(const FleetContext& context, const ViewQuery& query, std::shared_ptr<FleetView> view,
              OnView done) {
  Directory* const directory = &context.directory;
  if (query.daemons == ViewQuery::Daemons::kOfOthers) {
    done = [directory, view, done = std::move(done)](const FleetView&, const absl::Status& status) {
      const auto reads = std::make_shared<ParallelReads>(directory, view, done);
      reads->Get(Table::kDaemons, OtherDaemonsIn(*view));
      reads->Finish(status);
    };
  }
  std::set<std::string> clients = query.clients;
  std::erase_if(clients, [&](const std::string& id) { return view->clients.contains(id); });
  const auto reads = std::make_shared<ParallelReads>(directory, std::move(view), std::move(done));
  reads->Get(Table::kClients, clients);
  std::set<std::string> history = query.history;
  if (query.daemons == ViewQuery::Daemons::kAll) history.insert(kMovesEntry);
  reads->Get(Table::kHistory, history);
  if (query.waiters) reads->List(Table::kWaiters);
  if (query.daemons == ViewQuery::Daemons::kAll) reads->List(Table::kDaemons);
  reads->Finish(absl::OkStatus());
}

}  // namespace holdfast::server
