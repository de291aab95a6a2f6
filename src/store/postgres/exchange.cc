// SPDX-License-Identifier: Apache-2.0
#include "src/store/postgres/exchange.h"

#include <algorithm>
#include <utility>

#include "src/store/postgres/schema.h"

namespace holdfast::postgres {
namespace {

using versioned::Reply;

// They keep a transaction, and the time that it locks its rows, short.
constexpr size_t kMaxBatchRequests = 256;
constexpr size_t kMaxBatchBytes = size_t{2} << 20;
constexpr int64_t kMaxInboxEntries = 1024;
constexpr absl::Duration kLongestKeep = absl::Hours(24 * 365 * 100);

// Of holdfast.write_records. Any other negative result is a conflict.
constexpr int64_t kPinned = -2;

template <typename Request, typename Size>
void MoveSome(std::deque<Request>& from, std::deque<Request>& to, Size size_of) {
  for (size_t bytes = 0; !from.empty() && to.size() < kMaxBatchRequests && bytes < kMaxBatchBytes;
       from.pop_front()) {
    bytes += size_of(from.front());
    to.push_back(std::move(from.front()));
  }
}

int64_t CeilMillis(absl::Duration duration) {
  return absl::ToInt64Milliseconds(
      absl::Ceil(std::clamp(duration, absl::ZeroDuration(), kLongestKeep), absl::Milliseconds(1)));
}

// The writes of a batch, as one array for each field. The owners of all are in one list.
struct WriteColumns {
  void Add(const std::string& name, const versioned::Change& change) {
    names.push_back(name);
    expected.push_back(change.expected.revision);
    values.push_back(change.value);
    keep_ms.push_back(CeilMillis(change.keep));
    events.push_back(change.news);
    new_owner.push_back(change.new_owner ? 1 : 0);
    first_owner.push_back(std::ssize(tokens) + 1);
    last_owner.push_back(std::ssize(tokens) + std::ssize(change.owners));
    for (const versioned::Owner& owner : change.owners) {
      tokens.push_back(owner.token);
      leases_ms.push_back(CeilMillis(owner.lease));
      if (!owner.confirmed) continue;
      confirmed_writes.push_back(std::ssize(names));
      confirmed_tokens.push_back(owner.token);
    }
  }

  std::vector<std::string> names, values, events;
  std::vector<int64_t> expected, keep_ms, new_owner, first_owner, last_owner, tokens, leases_ms;
  std::vector<int64_t> confirmed_writes, confirmed_tokens;
};

}  // namespace

versioned::Snapshot SnapshotOf(int64_t revision, std::string value, int64_t age_ms) {
  return {.version = {.revision = revision},
          .value = std::move(value),
          .wall_age = absl::Milliseconds(std::max<int64_t>(age_ms, 0))};
}

Exchange::Exchange(const std::string& schema, Registration* registration,
                   versioned::ServiceListener* listener)
    : sql_(ExchangeCall(schema)), registration_(*registration), listener_(*listener) {}

void Exchange::Commit(versioned::Change change, versioned::OnReply on_reply) {
  std::string name = RowName(change.name);
  queued_.writes.push_back(
      {std::move(name), std::move(change), std::move(on_reply), audience_.value_or(false)});
}

void Exchange::Publish(std::string events, versioned::OnReply on_reply) {
  queued_.publications.push_back({std::move(events), std::move(on_reply)});
}

void Exchange::Read(const KeyName& name, versioned::OnReply on_reply) {
  queued_.lookups.push_back({RowName(name), false, std::move(on_reply)});
}

void Exchange::Watch(const KeyName& name, versioned::OnReply on_reply) {
  watched_.emplace(RowName(name), name);
  queued_.lookups.push_back({RowName(name), true, std::move(on_reply)});
}

// It goes with the next batch, and is worth none of its own.
void Exchange::Unwatch(const KeyName& name) {
  if (watched_.erase(RowName(name)) > 0) queued_.unwatched.insert(RowName(name));
}

bool Exchange::has_work() const {
  return poll_ || touch_ || !queued_.writes.empty() || !queued_.publications.empty() ||
         !queued_.lookups.empty();
}

void Exchange::FillBatch() {
  MoveSome(queued_.writes, batch_.writes,
           [](const Write& write) { return write.change.value.size() + write.change.news.size(); });
  MoveSome(queued_.publications, batch_.publications,
           [](const Publication& publication) { return publication.events.size(); });
  MoveSome(queued_.lookups, batch_.lookups,
           [](const Lookup& lookup) { return lookup.name.size(); });
  batch_.unwatched = std::exchange(queued_.unwatched, {});
  // All daemons lock rows in the same order, so they cannot deadlock.
  std::ranges::sort(batch_.writes, {}, &Write::name);
}

Statement Exchange::TakeBatch(int64_t unix_ms) {
  FillBatch();
  Registration& own = registration_;
  // After a refusal only another durable transaction tells which serial the server will keep.
  if (touch_ || !batch_.writes.empty() || own.serial > own.acked) ++own.serial;
  poll_ = touch_ = false;

  WriteColumns writes;
  for (const Write& write : batch_.writes) writes.Add(write.name, write.change);
  std::vector<std::string> published;
  for (const Publication& publication : batch_.publications)
    published.push_back(publication.events);
  std::vector<std::string> read;
  std::vector<std::string> watch;
  for (const Lookup& lookup : batch_.lookups) {
    read.push_back(lookup.name);
    if (lookup.watch && watched_.contains(lookup.name)) watch.push_back(lookup.name);
  }
  const std::vector<std::string> unwatch(batch_.unwatched.begin(), batch_.unwatched.end());
  const bool knows_audience = std::ranges::all_of(batch_.writes, &Write::knew_audience);
  return Statement(sql_, own.daemon, own.incarnation, own.acked, own.serial, own.required_standbys,
                   unix_ms, knows_audience, writes.names, writes.expected, writes.values,
                   writes.keep_ms, writes.events, writes.new_owner, writes.first_owner,
                   writes.last_owner, writes.tokens, writes.leases_ms, writes.confirmed_writes,
                   writes.confirmed_tokens, published, watch, unwatch, read, kMaxInboxEntries);
}

Exchange::Snapshots Exchange::NoteProgress(const Rows& row) {
  Registration& own = registration_;
  const std::vector<int64_t> results = row.IntArray("results");
  const bool all_refused = !results.empty() && std::ranges::max(results) < 0;
  const bool durable = own.serial > own.acked && !all_refused;
  own.synchronous = row.Bool("synchronous") && (own.synchronous || durable);
  if (durable) own.acked = own.serial;
  own.last_join = row.Int("last_join");
  std::vector<std::string> names = row.BytesArray("names");
  std::vector<std::string> values = row.BytesArray("contents");
  const std::vector<int64_t> revisions = row.IntArray("revisions");
  const std::vector<int64_t> ages_ms = row.IntArray("ages_ms");
  Snapshots found;
  for (size_t i = 0; i < names.size(); ++i) {
    found[std::move(names[i])] =
        SnapshotOf(revisions.at(i), std::move(values.at(i)), ages_ms.at(i));
    own.revision = std::max(own.revision, revisions[i]);
  }
  return found;
}

void Exchange::Deliver(const Rows& row, bool listening) {
  const Requests batch = std::exchange(batch_, {});
  Snapshots found = NoteProgress(row);
  const bool audience = row.Bool("audience");
  if (std::exchange(audience_, audience) != audience) listener_.OnAudience(audience);

  const std::vector<int64_t> results = row.IntArray("results");
  for (size_t i = 0; i < batch.writes.size(); ++i) {
    const Write& write = batch.writes[i];
    const int64_t result = results.at(i);
    registration_.revision = std::max(registration_.revision, result);
    // No row matches the removal of a record that does not exist.
    const bool was_absent = write.change.value.empty() && !write.change.expected.exists();
    if (result == kPinned) {
      write.on_reply({.kind = Reply::Kind::kPinned});
    } else if (result < 0 && !(was_absent && !found[write.name].version.exists())) {
      write.on_reply({.kind = Reply::Kind::kConflict, .now = found[write.name]});
    } else {
      write.on_reply({.now = {.version = {.revision = write.change.value.empty() ? 0 : result}}});
    }
  }
  for (const Publication& publication : batch.publications) publication.on_reply({});
  for (const Lookup& lookup : batch.lookups) lookup.on_reply({.now = found[lookup.name]});

  const std::vector<std::string> notified = row.BytesArray("notified");
  for (const std::string& name : notified) {
    const auto watch = watched_.find(name);
    if (watch != watched_.end()) listener_.OnRecordChanged(KeyName(watch->second), found[name]);
  }
  std::vector<std::string> events = row.BytesArray("events");
  const std::vector<int64_t> revisions = row.IntArray("event_revisions");
  for (size_t i = 0; listening && i < events.size(); ++i) {
    listener_.OnNews(std::move(events[i]), revisions.at(i));
  }
  if (std::cmp_equal(notified.size() + events.size(), kMaxInboxEntries)) Poll();
}

bool Exchange::can_refuse() const { return std::ranges::none_of(batch_.lookups, &Lookup::watch); }

void Exchange::Refuse(const StoreFailure& failure) {
  const Requests batch = std::exchange(batch_, {});
  for (const std::string& name : batch.unwatched) {
    if (!watched_.contains(name)) queued_.unwatched.insert(name);
  }
  Fail(batch, failure);
}

void Exchange::Reset(const StoreFailure& failure) {
  watched_.clear();
  audience_.reset();
  Fail(std::exchange(batch_, {}), failure);
  StoreFailure unsent = failure;
  unsent.maybe_applied = false;
  Fail(std::exchange(queued_, {}), unsent);
}

void Exchange::Fail(const Requests& requests, const StoreFailure& failure) {
  const Reply reply{.kind = Reply::Kind::kFailed, .failure = failure};
  for (const Write& write : requests.writes) write.on_reply(reply);
  for (const Publication& publication : requests.publications) publication.on_reply(reply);
  for (const Lookup& lookup : requests.lookups) lookup.on_reply(reply);
}

}  // namespace holdfast::postgres
