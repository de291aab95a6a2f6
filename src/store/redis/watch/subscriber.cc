// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/watch/subscriber.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "src/store/redis/protocol/watch_channels.h"

namespace holdfast::redis {
namespace {

// A connection that only listens would not notice that its server is gone.
constexpr absl::Duration kPingEvery = absl::Seconds(2);
// A daemon that only holds locks pings less often. Its renewals also find a force-release.
constexpr uint64_t kTurnsPerHolderPing = 5;

constexpr absl::Duration kLinger = absl::Milliseconds(500);
constexpr size_t kMaxLingering = 1024;

constexpr absl::Duration kPollInterval = absl::Milliseconds(100);
constexpr size_t kKeysPerPoll = 100;
constexpr absl::Duration kRetryAfterDenial = absl::Seconds(30);
constexpr char kChannelsDenied[] =
    "the Redis user may not subscribe to channels, so waiters poll and watch is unavailable; grant "
    "the ACL rules &PREFIX* (by default &holdfast:*) and +@pubsub";

bool IsDenial(absl::string_view error) {
  return absl::StrContains(error, "NOPERM") || absl::StrContains(error, "unknown command");
}

}  // namespace

Subscriber::Subscriber(Connection::Options options, uv_loop_t* loop, const Clock& clock,
                       const KeyLayout& layout, LogFunction log, WatchFeed* feed,
                       Responder* responder)
    : options_(std::move(options)),
      loop_(loop),
      clock_(clock),
      layout_(layout),
      log_(std::move(log)),
      feed_(*feed),
      responder_(*responder),
      ping_timer_(loop, [this] { Ping(); }),
      poll_timer_(loop, [this] { Poll(); }),
      linger_timer_(loop, [this] { DropLingering(); }) {}

Subscriber::~Subscriber() { Stop(); }

void Subscriber::Confirm(uint64_t request_id, bool continued) {
  if (!feed_.OnSubscribed(request_id)) responder_.Respond(request_id, Subscribed{continued});
}

void Subscriber::Wake(const KeyName& name, absl::string_view daemon) {
  responder_.Emit({StoreEvent::Kind::kWake, name, {}, "", std::string(daemon)});
}

void Subscriber::Subscribe(uint64_t request_id, const KeyName& name, absl::string_view daemon) {
  const std::string channel_name = layout_.Channel(name);
  const auto lingered = lingering_.extract(channel_name);
  const auto known = channels_.find(channel_name);
  if (!lingered.empty() && known != channels_.end() && IsLive(known->second)) {
    return Confirm(request_id, !lingered.mapped().missed_wake);
  }
  std::string handoff_channel;
  if (!daemon.empty()) {
    handoff_channel = absl::StrCat(channel_name, "\x1f", daemon);
    Channel& own = channels_[handoff_channel];
    own.kind = Channel::Kind::kHandoff;
    own.name = name;
    Want(handoff_channel, &own);
  }
  Channel& channel = channels_[channel_name];
  channel.name = name;
  channel.handoff_channel = std::move(handoff_channel);
  Request(channel_name, &channel, request_id);
}

void Subscriber::SubscribeForced() {
  Channel& channel = channels_[layout_.ForcedChannel()];
  channel.kind = Channel::Kind::kForced;
  Want(layout_.ForcedChannel(), &channel);
  Flush();
}

bool Subscriber::Listen(const std::string& channel_name,
                        std::function<void(absl::string_view)> on_message) {
  on_listened_ = std::move(on_message);
  Channel& channel = channels_[channel_name];
  channel.kind = Channel::Kind::kListened;
  Want(channel_name, &channel);
  Flush();
  return !denied_until_.has_value();
}

// The selective channel is joined after the shared one and left before it. In between, this daemon
// would otherwise hide one that needs all events from the scripts.
void Subscriber::SubscribeWatch(uint64_t request_id, const WatchOp& watch) {
  const auto want = [this](const std::string& channel_name, Channel::Kind kind) {
    Channel& channel = channels_[channel_name];
    channel.kind = kind;
    Want(channel_name, &channel);
  };
  want(layout_.WatchChannel(), Channel::Kind::kNews);
  want(SelectiveChannel(layout_), Channel::Kind::kWatch);
  const std::vector<std::string> own = ChannelsOf(watch, layout_);
  for (const std::string& channel_name : own) want(channel_name, Channel::Kind::kWatch);
  Request(own.back(), &channels_[own.back()], request_id);
}

void Subscriber::RetainWatches(const std::vector<WatchOp>& watches) {
  absl::flat_hash_set<std::string> unused;
  for (const auto& [channel_name, channel] : channels_) {
    if (channel.kind == Channel::Kind::kWatch) unused.insert(channel_name);
  }
  if (!watches.empty()) unused.erase(SelectiveChannel(layout_));
  for (const WatchOp& watch : watches) {
    for (const std::string& used : ChannelsOf(watch, layout_)) unused.erase(used);
  }
  for (const std::string& channel_name : unused) Drop(channel_name);
  if (watches.empty()) Drop(layout_.WatchChannel());
}

bool Subscriber::IsLive(const Channel& channel) const {
  return channel.wanted && channel.unconfirmed == 0 && connection_ != nullptr &&
         connection_->connected();
}

void Subscriber::Request(const std::string& channel_name, Channel* channel, uint64_t request_id) {
  if (IsLive(*channel)) return Confirm(request_id, false);
  channel->requests.push_back(request_id);
  Want(channel_name, channel);
  if (denied_until_.has_value()) RespondWithoutServer(channel);
}

void Subscriber::Connect() {
  Connection::Owner* const self = this;
  connection_ = std::make_unique<Connection>(options_, loop_, clock_, self);
  absl::Status status = connection_->Start();
  if (!status.ok()) log_(LogLevel::kError, status.ToString());
}

void Subscriber::Want(const std::string& channel_name, Channel* channel) {
  if (connection_ == nullptr) Connect();
  if (!channel->wanted) {
    channel->wanted = true;
    if (connection_->connected()) SendSubscribe(channel_name, channel);
  }
}

void Subscriber::Unsubscribe(const KeyName& name) {
  std::string channel_name = layout_.Channel(name);
  const auto it = channels_.find(channel_name);
  if (it == channels_.end()) return;
  if (!IsLive(it->second) || lingering_.size() >= kMaxLingering) return Drop(channel_name);
  lingering_[std::move(channel_name)] = {.until = clock_.Now() + kLinger};
  if (!linger_timer_.active()) linger_timer_.Start(kLinger);
}

void Subscriber::DropLingering() {
  const BootTime now = clock_.Now();
  absl::erase_if(lingering_, [&](const auto& entry) {
    if (entry.second.until <= now) Drop(entry.first);
    return entry.second.until <= now;
  });
  if (!lingering_.empty()) linger_timer_.Start(kLinger);
  Flush();
}

void Subscriber::Drop(const std::string& channel_name) {
  const auto it = channels_.find(channel_name);
  if (it == channels_.end() || !it->second.wanted) return;
  it->second.wanted = false;
  it->second.confirmed_before = false;
  if (connection_->connected()) SendUnsubscribe(it->first, it->second);
  const std::string handoff_channel = std::move(it->second.handoff_channel);
  if (it->second.unconfirmed == 0 && it->second.requests.empty()) channels_.erase(it);
  if (!handoff_channel.empty()) Drop(handoff_channel);
}

void Subscriber::SendSubscribe(const std::string& channel_name, Channel* channel) {
  bool sent = false;
  if (sharded_) {
    const bool in_slot = channel->in_slot();
    sent = connection_->SendToStream({in_slot ? "SSUBSCRIBE" : "SUBSCRIBE", channel_name});
    if (sent) asked_.push_back(channel_name);
  } else {
    sent = connection_->Subscribe(channel_name, this);
  }
  if (sent) ++channel->unconfirmed;
}

void Subscriber::SendUnsubscribe(const std::string& channel_name, const Channel& channel) {
  if (!sharded_) {
    connection_->Unsubscribe(channel_name);
  } else {
    const bool in_slot = channel.in_slot();
    connection_->SendToStream({in_slot ? "SUNSUBSCRIBE" : "UNSUBSCRIBE", channel_name});
  }
}

void Subscriber::Flush() {
  if (connection_ != nullptr) connection_->Flush();
}

void Subscriber::OnConnected() {
  asked_.clear();
  connection_->Call({"CLIENT", "SETNAME", "holdfast-wakeups"}, [](const redisReply*) {});
  if (sharded_) connection_->BeginStream(this);
  // The selective channel is last, so the shared one carries all events until the rest is back.
  const std::string selective = SelectiveChannel(layout_);
  // The table's order differs between runs, and the failover search has to replay.
  std::map<std::string, Channel*> in_order;
  for (auto& [channel_name, channel] : channels_) {
    if (channel_name == selective) continue;
    if (channel.wanted || !channel.requests.empty()) in_order[channel_name] = &channel;
  }
  for (const auto& [channel_name, channel] : in_order) SendSubscribe(channel_name, channel);
  if (const auto it = channels_.find(selective); it != channels_.end() && it->second.wanted) {
    SendSubscribe(selective, &it->second);
  }
  ping_timer_.Start(kPingEvery);
}

void Subscriber::OnDisconnected(const std::string& why) {
  ping_timer_.Stop();
  if (IsDenial(why)) {
    StartPolling();
  } else if (why != last_failure_) {
    log_(LogLevel::kWarn, absl::StrCat("the connection for notifications is down: ", why));
    last_failure_ = why;
  }
  for (auto it = channels_.begin(); it != channels_.end();) {
    Channel& channel = it->second;
    channel.confirmed_before =
        channel.wanted && (channel.confirmed_before || channel.requests.empty());
    channel.unconfirmed = 0;
    const bool unused = !channel.wanted && channel.requests.empty();
    if (unused) {
      channels_.erase(it++);
    } else {
      ++it;
    }
  }
}

// A confirmation, a message, or the response to an UNSUBSCRIBE: [kind, channel, ...].
void Subscriber::OnReply(const redisReply* reply) {
  if (IsError(reply) && IsDenial(TextOf(reply)))
    return connection_->Break(std::string(TextOf(reply)));
  if (IsError(reply)) return OnRefused();
  if (reply->type != REDIS_REPLY_ARRAY || reply->elements < 3) return;
  const absl::string_view kind = TextOf(reply->element[0]);
  const std::string channel_name(TextOf(reply->element[1]));
  if (kind == "subscribe" || kind == "ssubscribe") return OnConfirmed(channel_name);
  if (kind == "sunsubscribe") return OnUnsubscribed(channel_name);
  if (kind != "message" && kind != "smessage") return;
  const auto it = channels_.find(channel_name);
  if (it == channels_.end() || !it->second.wanted) return;
  const absl::string_view message = TextOf(reply->element[2]);
  if (it->second.kind != Channel::Kind::kWatch) return OnMessage(it->second, message);
  if (it->second.unconfirmed == 0) OnWatchMessage(channel_name, message);
}

// If watches overlap, a message arrives on each one's channel in a row, shortest prefix first.
void Subscriber::OnWatchMessage(const std::string& channel_name, absl::string_view message) {
  const size_t previous_bytes = std::exchange(last_watch_channel_bytes_, channel_name.size());
  if (channel_name.size() > previous_bytes && message == last_watch_message_) return;
  last_watch_message_ = std::string(message);
  feed_.OnMessage(message);
}

void Subscriber::OnMessage(const Channel& channel, absl::string_view message) {
  if (channel.kind == Channel::Kind::kNews) {
    // Before the confirmation, it belongs to an earlier subscription.
    if (channel.unconfirmed == 0) feed_.OnMessage(message);
  } else if (channel.kind == Channel::Kind::kListened) {
    on_listened_(message);
  } else if (channel.kind == Channel::Kind::kForced) {
    const std::pair<absl::string_view, absl::string_view> parts =
        absl::StrSplit(message, absl::MaxSplits('\x1f', 1));
    const std::optional<KeyName> name = layout_.NameOf(parts.second);
    if (!name.has_value()) return;
    responder_.Emit({StoreEvent::Kind::kForced, *name, {}, "", {}, std::string(parts.first)});
  } else if (const auto it = lingering_.find(layout_.Channel(channel.name));
             it != lingering_.end()) {
    it->second.missed_wake = true;
  } else {
    const KeyName name = channel.name;  // the channel may be gone before this returns
    Wake(name, message);
  }
}

// The server also sends this by itself when the slot has moved away. The slot may have returned
// since.
void Subscriber::OnUnsubscribed(const std::string& channel_name) {
  const auto it = channels_.find(channel_name);
  if (it == channels_.end() || !it->second.wanted || it->second.unconfirmed > 0) return;
  it->second.confirmed_before = true;
  SendSubscribe(channel_name, &it->second);
}

// The key's waiters get its release from the slot's next server.
void Subscriber::OnRefused() {
  if (asked_.empty()) return;
  const std::string channel_name = std::move(asked_.front());
  asked_.pop_front();
  const auto it = channels_.find(channel_name);
  if (it == channels_.end() || --it->second.unconfirmed > 0) return;
  const std::vector<uint64_t> requests = std::move(it->second.requests);
  const std::string handoff_channel = std::move(it->second.handoff_channel);
  channels_.erase(it);
  if (!handoff_channel.empty()) Drop(handoff_channel);
  for (uint64_t id : requests) responder_.RespondUnreachable(id, false);
}

void Subscriber::OnConfirmed(const std::string& channel_name) {
  connection_->Healthy();
  last_failure_.clear();
  if (!asked_.empty()) asked_.pop_front();
  const auto it = channels_.find(channel_name);
  if (it == channels_.end()) return;
  Channel& channel = it->second;
  if (channel.unconfirmed > 0 && --channel.unconfirmed > 0) return;
  const std::vector<uint64_t> requests = std::move(channel.requests);
  channel.requests.clear();
  const bool wake = channel.wanted && std::exchange(channel.confirmed_before, false);
  const KeyName name = channel.name;
  const Channel::Kind kind = channel.kind;
  if (!channel.wanted) {
    SendUnsubscribe(channel_name, channel);
    channels_.erase(it);
  }
  for (uint64_t id : requests) Confirm(id, false);
  if (wake && kind == Channel::Kind::kNews) {
    feed_.OnGap();
  } else if (wake && kind == Channel::Kind::kKey) {
    Wake(name, "");
  }
}

void Subscriber::StartPolling() {
  if (!std::exchange(logged_denial_, true)) log_(LogLevel::kWarn, kChannelsDenied);
  connection_->Stop();
  denied_until_ = clock_.Now() + kRetryAfterDenial;
  poll_timer_.Start(kPollInterval);
  for (auto& [channel_name, channel] : channels_) RespondWithoutServer(&channel);
}

void Subscriber::RespondWithoutServer(Channel* channel) {
  channel->confirmed_before = true;
  for (const uint64_t id : std::exchange(channel->requests, {})) {
    if (channel->kind == Channel::Kind::kWatch) {
      feed_.OnRefused(id);
      responder_.Respond(id, StoreFailure{StoreFailureKind::kRefused, false, kChannelsDenied});
    } else {
      Confirm(id, false);
    }
  }
}

void Subscriber::Poll() {
  if (clock_.Now() >= *denied_until_) {
    denied_until_.reset();
    return Connect();
  }
  poll_timer_.Start(kPollInterval);
  if (to_poll_.empty()) {
    for (const auto& [channel_name, channel] : channels_) {
      if (channel.kind == Channel::Kind::kKey) to_poll_.push_back(channel_name);
    }
  }
  for (size_t i = 0; i < kKeysPerPoll && !to_poll_.empty(); ++i) {
    const auto it = channels_.find(to_poll_.back());
    to_poll_.pop_back();
    if (it != channels_.end()) OnMessage(it->second, "");
  }
}

void Subscriber::Ping() {
  if (connection_ == nullptr || !connection_->connected()) return;
  const bool only_holds = std::ranges::all_of(channels_, [](const auto& entry) {
    return entry.second.kind == Channel::Kind::kForced ||
           entry.second.kind == Channel::Kind::kListened;
  });
  if (!channels_.empty() && (!only_holds || ++ping_turns_ % kTurnsPerHolderPing == 0)) {
    if (sharded_) {
      connection_->SendToStream({"PING"});
    } else {
      connection_->Call({"PING"}, [](const redisReply*) {});
    }
    connection_->Flush();
  }
  ping_timer_.StartAligned(kPingEvery);
}

void Subscriber::Clear() {
  Stop();
  connection_.reset();
  lingering_.clear();
  absl::flat_hash_map<std::string, Channel> gone = std::move(channels_);
  channels_.clear();
  for (const auto& [channel_name, channel] : gone) {
    for (uint64_t id : channel.requests) responder_.RespondUnreachable(id, false);
  }
}

void Subscriber::Stop() {
  poll_timer_.Stop();
  linger_timer_.Stop();
  denied_until_.reset();
  ping_timer_.Stop();
  if (connection_ != nullptr) connection_->Stop();
}

}  // namespace holdfast::redis
