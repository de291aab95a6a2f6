// SPDX-License-Identifier: Apache-2.0
#include "src/store/postgres/exchange.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/store/postgres/schema.h"
#include "src/store/versioned/news_codec.h"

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
void MoveSome(std::list<Request>& from, std::list<Request>& to, Size size_of) {
  for (size_t bytes = 0;
       !from.empty() && to.size() < kMaxBatchRequests && bytes < kMaxBatchBytes;) {
    bytes += size_of(from.front());
    to.splice(to.end(), from, from.begin());
  }
}

int64_t CeilMillis(absl::Duration duration) {
  return absl::ToInt64Milliseconds(std::clamp(duration, absl::ZeroDuration(), kLongestKeep) +
                                   absl::Nanoseconds(999'999));
}

// Puts the record's name in front of its events, for holdfast.publish. The routines of 0.2.0 pass
// the label on, so it is protobuf field 15, which readers skip. Its length always takes two bytes.
std::string Labelled(const std::string& name, const std::string& events) {
  const std::string head = {'\x7a', static_cast<char>(128 + name.size() % 128),
                            static_cast<char>(name.size() / 128)};
  return head + name + events;
}

// The writes of a batch, as the arguments of holdfast.write_batch. It refers to their text.
struct WriteColumns {
  void Add(const std::string& name, const versioned::Change& change) {
    names.emplace_back(name);
    expected.push_back(change.expected.revision);
    values.emplace_back(change.value);
    keep_ms.push_back(CeilMillis(change.keep));
    new_owner.push_back(change.new_owner ? 1 : 0);
    if (!change.news.empty()) {
      events.resize(names.size());
      events.back() = change.news;
    }
    if (!change.unconcerned.empty()) {
      unconcerned.resize(names.size());
      for (const SharedText& daemon : change.unconcerned)
        absl::StrAppend(&unconcerned.back(), daemon, " ");
    }
    for (const versioned::Owner& owner : change.owners) {
      tokens.push_back(owner.token);
      leases_ms.push_back(CeilMillis(owner.lease));
      if (!owner.confirmed) continue;
      confirmed.resize(tokens.size());
      confirmed.back() = std::ssize(names);
    }
    first_owner.push_back(std::ssize(tokens) + 1);
  }

  // The procedure's signature is fixed, so they follow the events, where older routines ignore
  // them.
  void AppendUnconcerned() {
    if (unconcerned.empty()) return;
    events.resize(names.size());
    events.insert(events.end(), unconcerned.begin(), unconcerned.end());
  }

  std::vector<absl::string_view> names, values;
  std::vector<int64_t> expected, keep_ms, new_owner, tokens, leases_ms;
  std::vector<int64_t> first_owner = {1};
  // These end with their last element that is set.
  std::vector<absl::string_view> events;
  std::vector<int64_t> confirmed;
  std::vector<std::string> unconcerned;
};

}  // namespace

versioned::Snapshot SnapshotOf(int64_t revision, std::string value, int64_t age_ms) {
  return {.version = {.revision = revision},
          .value = std::move(value),
          .wall_age = absl::Milliseconds(std::max<int64_t>(age_ms, 0))};
}

Exchange::Exchange(const std::string& schema, Registration* registration,
                   versioned::ServiceListener* listener)
    : write_sql_(WriteBatchCall(schema)),
      read_sql_(ReadBatchCall(schema)),
      registration_(*registration),
      listener_(*listener) {}

void Exchange::Commit(versioned::Change change, versioned::OnReply on_reply) {
  std::string name = RowName(change.name);
  if (!change.news.empty()) change.news = Labelled(name, change.news);
  queued_.writes.push_back(
      {std::move(name), std::move(change), std::move(on_reply), audience_.value_or(false)});
}

std::vector<std::string> Exchange::WatchRows() const {
  const std::string mark(1, '\0');
  std::vector<std::string> rows;
  rows.reserve(watches_.size());
  for (const WatchOp& watch : watches_) rows.push_back(mark + RowName({watch.ns, watch.prefix}));
  if (rows.empty()) rows.push_back(mark);
  return rows;
}

void Exchange::Publish(std::string events, versioned::OnReply on_reply) {
  const std::vector<KeyNews> of_one_key = versioned::DecodeNews(events, 0);
  if (!of_one_key.empty()) events = Labelled(RowName(of_one_key[0].name), events);
  queued_.publications.push_back({std::move(events), std::move(on_reply)});
}

void Exchange::Read(const KeyName& name, versioned::OnReply on_reply) {
  queued_.lookups.push_back({RowName(name), false, std::move(on_reply)});
}

void Exchange::Watch(const KeyName& name, versioned::OnReply on_reply) {
  watched_.insert(RowName(name));
  queued_.lookups.push_back({RowName(name), true, std::move(on_reply)});
}

// It is sent at once, because the next writer would spend more on notifying this daemon.
void Exchange::Unwatch(const KeyName& name) {
  if (watched_.erase(RowName(name)) == 0) return;
  queued_.unwatched.insert(RowName(name));
  Poll();
}

bool Exchange::has_reads() const {
  return poll_ || !queued_.publications.empty() || !queued_.lookups.empty();
}

BootTime Exchange::due() const {
  BootTime due = BootTime::Infinite();
  for (const Write& write : queued_.writes) due = std::min(due, write.change.due);
  return due;
}

Exchange::Batch Exchange::NextBatch(bool writes_first) const {
  const bool writes = has_writes() && (writes_first || !(wrote_last_ && has_reads()));
  return writes ? Batch::kWrites : Batch::kReads;
}

Statement Exchange::TakeBatch(Batch kind, int64_t unix_ms) {
  wrote_last_ = kind == Batch::kWrites;
  return wrote_last_ ? TakeWrites(unix_ms) : TakeReads();
}

Exchange::Requests Exchange::EndBatch(Batch kind) {
  Requests ended;
  if (kind == Batch::kReads) std::swap(ended, batch_);
  ended.writes.swap(batch_.writes);
  return ended;
}

Statement Exchange::TakeWrites(int64_t unix_ms) {
  touch_ = false;
  const bool renews = !due().is_infinite();
  if (renews) {
    queued_.writes.sort(
        [](const Write& one, const Write& other) { return one.change.due < other.change.due; });
  }
  MoveSome(queued_.writes, batch_.writes,
           [](const Write& write) { return write.change.value.size() + write.change.news.size(); });
  if (renews && std::exchange(renewals_alone_, false)) {
    const auto others = std::ranges::find_if(
        batch_.writes, [](const Write& write) { return !write.change.renews(); });
    queued_.writes.splice(queued_.writes.begin(), batch_.writes, others, batch_.writes.end());
  }
  // All daemons lock rows in the same order, so they cannot deadlock.
  batch_.writes.sort([](const Write& one, const Write& other) { return one.name < other.name; });
  WriteColumns writes;
  for (const Write& write : batch_.writes) writes.Add(write.name, write.change);
  writes.AppendUnconcerned();
  const bool knows_audience = std::ranges::all_of(batch_.writes, &Write::knew_audience);
  Registration& own = registration_;
  ++own.serial;
  return Statement(write_sql_, own.daemon, own.incarnation, own.acked, own.serial, own.pooled,
                   own.required_standbys, unix_ms, knows_audience, writes.names, writes.expected,
                   writes.values, writes.keep_ms, writes.new_owner, writes.first_owner,
                   writes.tokens, writes.leases_ms, writes.events, writes.confirmed);
}

Statement Exchange::TakeReads() {
  poll_ = false;
  MoveSome(queued_.publications, batch_.publications,
           [](const Publication& publication) { return publication.events.size(); });
  MoveSome(queued_.lookups, batch_.lookups,
           [](const Lookup& lookup) { return lookup.name.size(); });
  batch_.unwatched = std::exchange(queued_.unwatched, {});

  std::vector<absl::string_view> published;
  for (const Publication& publication : batch_.publications) {
    published.emplace_back(publication.events);
  }
  std::vector<absl::string_view> read;
  std::vector<absl::string_view> watch;
  for (const Lookup& lookup : batch_.lookups) {
    read.emplace_back(lookup.name);
    if (lookup.watch && watched_.contains(lookup.name)) watch.emplace_back(lookup.name);
  }
  const std::vector<absl::string_view> unwatch(batch_.unwatched.begin(), batch_.unwatched.end());
  const Registration& own = registration_;
  return Statement(read_sql_, own.daemon, own.incarnation, own.acked, own.serial, own.pooled,
                   published, unwatch, watch, read, kMaxInboxEntries);
}

void Exchange::NoteSerial(const Rows& row) {
  Registration& own = registration_;
  const std::vector<int64_t> results = row.IntArray("results");
  const int64_t greatest = results.empty() ? 0 : std::ranges::max(results);
  const bool durable = greatest >= 0;
  own.synchronous = row.Bool("synchronous") && (own.synchronous || durable);
  if (durable) own.acked = own.serial;
  own.revision = std::max(own.revision, greatest);
}

Exchange::Snapshots Exchange::NoteRecords(const Rows& row) {
  // As holdfast.read_records lists them.
  enum Field : size_t { kName, kRevision, kAgeMs, kValue, kFields };
  std::vector<std::string> fields = row.BytesArray("records");
  Snapshots found;
  for (size_t i = 0; i + kFields <= fields.size(); i += kFields) {
    const int64_t revision = FromBigEndian(fields[i + kRevision]);
    found[std::move(fields[i + kName])] =
        SnapshotOf(revision, std::move(fields[i + kValue]), FromBigEndian(fields[i + kAgeMs]));
    registration_.revision = std::max(registration_.revision, revision);
  }
  return found;
}

void Exchange::Deliver(Batch kind, const Rows& row, bool listening) {
  const Requests batch = EndBatch(kind);
  if (kind == Batch::kWrites) NoteSerial(row);
  registration_.last_join = row.Int("last_join");
  Snapshots found = NoteRecords(row);
  const bool audience = row.Bool("audience");
  if (std::exchange(audience_, audience) != audience) listener_.OnAudience(audience);
  if (kind == Batch::kWrites) {
    DeliverWrites(batch, row, found, listening);
  } else {
    DeliverReads(batch, row, found, listening);
  }
}

void Exchange::DeliverWrites(const Requests& batch, const Rows& row, Snapshots& found,
                             bool listening) {
  const std::vector<int64_t> results = row.IntArray("results");
  size_t i = 0;
  for (const Write& write : batch.writes) {
    const int64_t result = results.at(i++);
    // A daemon does not notify itself of its own events.
    const auto covers = [&](const WatchOp& watch) { return watch.Covers(write.change.name); };
    if (listening && !write.change.news.empty() &&
        (watches_.empty() || std::ranges::any_of(watches_, covers))) {
      Poll();
    }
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
}

void Exchange::DeliverReads(const Requests& batch, const Rows& row, Snapshots& found,
                            bool listening) {
  for (const Publication& publication : batch.publications) publication.on_reply({});
  for (const Lookup& lookup : batch.lookups) lookup.on_reply({.now = found[lookup.name]});

  const std::vector<std::string> notified = row.BytesArray("notified");
  for (const std::string& name : notified) {
    if (watched_.contains(name)) {
      listener_.OnRecordChanged(KeyOfRow(name), found[name]);
    } else {
      listener_.OnRecordWanted(KeyOfRow(name));
    }
  }
  std::vector<std::string> events = row.BytesArray("events");
  const std::vector<int64_t> revisions = row.IntArray("event_revisions");
  for (size_t i = 0; listening && i < events.size(); ++i) {
    listener_.OnNews(std::move(events[i]), revisions.at(i));
  }
  if (std::cmp_equal(notified.size() + events.size(), kMaxInboxEntries)) Poll();
}

bool Exchange::can_refuse(Batch kind) const {
  return kind == Batch::kWrites || std::ranges::none_of(batch_.lookups, &Lookup::watch);
}

void Exchange::Refuse(Batch kind, const StoreFailure& failure) {
  const Requests batch = EndBatch(kind);
  for (const std::string& name : batch.unwatched) {
    if (!watched_.contains(name)) queued_.unwatched.insert(name);
  }
  renewals_alone_ |= !batch.writes.empty();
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
