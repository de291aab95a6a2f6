// SPDX-License-Identifier: Apache-2.0
#include "client/cli/top/view.h"

#include <algorithm>
#include <array>
#include <tuple>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "client/cli/common/client_text.h"
#include "client/cli/common/mode.h"
#include "client/cli/top/table.h"
#include "client/lib/convert.h"

namespace holdfast::cli {
namespace {

constexpr size_t kMaxFilterBytes = 512;
constexpr size_t kLastRow = SIZE_MAX / 2;
constexpr std::array kOrderNames = {"waiters", "rate", "age", "key"};

// "0.4s", "27s", "3m05s", "2h10m"
std::string ShortDuration(const google::protobuf::Duration& message) {
  const absl::Duration duration = client::FromMessage(message);
  const int64_t seconds = absl::ToInt64Seconds(duration);
  if (seconds < 10) return absl::StrFormat("%.1fs", absl::ToDoubleSeconds(duration));
  if (seconds < 60) return absl::StrCat(seconds, "s");
  if (seconds < 3600) return absl::StrFormat("%dm%02ds", seconds / 60, seconds % 60);
  return absl::StrFormat("%dh%02dm", seconds / 3600, seconds / 60 % 60);
}

std::string RateText(double rate) { return absl::StrFormat("%.*f", rate < 10 ? 1 : 0, rate); }

absl::Duration AgeOfLock(const LockRow& row) {
  return row.state.holders().empty() ? absl::ZeroDuration()
                                     : client::FromMessage(row.state.holders(0).held_for());
}

// "pod-7 billing[12] alice k3fa6zq2". A narrow screen cuts the end, so the host comes first.
std::string ClientCell(const v1::ClientInfo& client) {
  if (client.host().empty()) return "-";
  return absl::StrCat(client.daemon_gone() ? "(daemon gone) " : "", client.host(), " ",
                      client.name(), client.pid() == 0 ? "" : absl::StrCat("[", client.pid(), "]"),
                      client.principal() == "anonymous" ? "" : " " + client.principal(), " ",
                      client.daemon_id());
}

std::vector<std::string> WaiterCells(const v1::KeyState& state, const v1::WaiterInLine& waiter) {
  return {state.key(), absl::AsciiStrToLower(ModeName(waiter.mode())),
          ShortDuration(waiter.waiting_for()),
          waiter.note().empty() ? waiter.owner_fingerprint() : waiter.note(),
          ClientCell(waiter.client())};
}

// When the last blocker ends at the latest.
std::string LimitCell(const v1::KeyState& state) {
  const auto& blockers = state.blockers();
  if (blockers.empty()) return "-";
  if (!std::ranges::all_of(blockers, &v1::Blocker::has_ends_within)) return "none";
  const auto end = [](const v1::Blocker& one) { return client::FromMessage(one.ends_within()); };
  return ShortDuration(std::ranges::max_element(blockers, {}, end)->ends_within());
}

std::string BlockersCell(const v1::KeyState& state) {
  return absl::StrJoin(state.blockers(), "; ", [](std::string* out, const v1::Blocker& one) {
    out->append(one.message());
  });
}

std::vector<std::string> LockCells(const LockRow& row, bool has_rates) {
  const v1::KeyState& state = row.state;
  const std::string waiters = absl::StrCat(state.queue_length());
  const std::string rate = has_rates ? RateText(row.grants_per_second) : "-";
  if (state.holders().empty()) {
    const char* const no_record = state.blockers().empty() ? "free" : "blocked";
    return {state.key(),
            state.free() ? no_record : "reserved",
            waiters,
            rate,
            "-",
            state.free() ? "-" : ShortDuration(state.kept_for()),
            LimitCell(state),
            BlockersCell(state),
            ""};
  }
  const v1::Holder& holder = state.holders(0);
  std::string mode = absl::AsciiStrToLower(ModeName(state.mode()));
  if (state.mode() != v1::MODE_EXCLUSIVE) absl::StrAppend(&mode, " ", state.holder_count());
  if (state.limit() > 0) absl::StrAppend(&mode, "/", state.limit());
  return {state.key(),
          holder.foreign() ? "foreign" : mode,
          waiters,
          rate,
          holder.has_held_for() ? ShortDuration(holder.held_for()) : "-",
          holder.has_expires_in() ? ShortDuration(holder.expires_in()) : "never",
          LimitCell(state),
          holder.note().empty() ? holder.owner_fingerprint() : holder.note(),
          ClientCell(holder.client())};
}

std::string Summary(const Sample& sample) {
  if (!sample.failure.empty()) return "Cannot list the locks; retrying.";
  size_t held = 0;
  size_t waiters = 0;
  for (const LockRow& row : sample.locks) {
    if (!row.state.holders().empty()) ++held;
    waiters += row.state.queue_length();
  }
  const std::string rate = RateText(sample.grants_per_second) + (sample.missed_events ? "+" : "");
  return absl::StrCat("Store: ", held, sample.truncated ? "+" : "", " held, ",
                      sample.has_rates ? rate : "-", " grants/s, ", sample.losses, " lost, ",
                      waiters, " waiting.  Daemon: ",
                      sample.sessions_failure.empty() ? absl::StrCat(sample.sessions.size()) : "-",
                      sample.sessions.size() == 1 ? " session." : " sessions.");
}

// A grace period concerns every key, and else the latest loss is shown.
std::string Notice(const Sample& sample) {
  if (!sample.grace_period.empty()) return "No grants: " + sample.grace_period;
  for (const LockRow& row : sample.locks) {
    for (const v1::Blocker& blocker : row.state.blockers()) {
      if (blocker.kind() == v1::BLOCKER_KIND_GRACE_PERIOD) return "No grants: " + blocker.message();
    }
  }
  if (sample.losses == 0) return "";
  const std::string reason = v1::LossReason_Name(sample.last_loss.loss_reason());
  return absl::StrCat("Last loss (", absl::StripPrefix(reason, "LOSS_REASON_"),
                      "): ", sample.last_loss.key());
}

}  // namespace

bool View::Press(absl::string_view key) {
  const auto is = [key](auto... names) { return ((key == names) || ...); };
  if (edits_filter_ || is("\033")) {
    EditFilter(key);
    return true;
  }
  if (is("/")) edits_filter_ = true;
  if (is("\t")) page_ = page_ == Page::kLocks ? Page::kSessions : Page::kLocks;
  if (is("w")) page_ = page_ == Page::kWaiters ? Page::kLocks : Page::kWaiters;
  if (is("s")) order_ = static_cast<Order>((static_cast<size_t>(order_) + 1) % kOrderNames.size());
  if (is("\t", "w", "s", "g", "\033[H", "\033[1~")) first_row_ = 0;
  if (is("G", "\033[F", "\033[4~")) first_row_ = kLastRow;
  if (is("j", "\033[B", "\033OB")) ++first_row_;
  if (is("k", "\033[A", "\033OA")) first_row_ -= std::min<size_t>(first_row_, 1);
  if (is(" ", "\033[6~")) first_row_ += page_rows_;
  if (is("b", "\033[5~")) first_row_ -= std::min(first_row_, page_rows_);
  return !is("q");
}

void View::EditFilter(absl::string_view key) {
  first_row_ = 0;
  if (key == "\033") filter_.clear();
  if (key == "\033" || key == "\n" || key == "\r") {
    edits_filter_ = false;
  } else if (key == "\177" || key == "\b") {
    while (!filter_.empty() && (filter_.back() & 0xC0) == 0x80) filter_.pop_back();  // UTF-8
    if (!filter_.empty()) filter_.pop_back();
  } else if (!absl::ascii_iscntrl(static_cast<unsigned char>(key.front())) &&
             filter_.size() < kMaxFilterBytes) {
    absl::StrAppend(&filter_, key);
  }
}

template <typename Row>
std::vector<const Row*> View::Visible(std::vector<const Row*> rows) {
  matching_rows_ = rows.size();
  const size_t count = std::min(rows.size(), page_rows_);
  first_row_ = std::min(first_row_, rows.size() - count);
  return {rows.data() + first_row_, rows.data() + first_row_ + count};
}

std::vector<std::string> View::LockTable(const Sample& sample, size_t width) {
  std::vector<const LockRow*> rows;
  for (const LockRow& row : sample.locks) {
    const auto& holders = row.state.holders();
    const auto matches = [&](const v1::Holder& one) {
      return absl::StrContains(one.note(), filter_) ||
             absl::StrContains(ClientCell(one.client()), filter_);
    };
    if (absl::StrContains(row.state.key(), filter_) ||
        std::any_of(holders.begin(), holders.end(), matches)) {
      rows.push_back(&row);
    }
  }
  const auto weight = [this](const LockRow* row) {
    return std::tuple(order_ == Order::kWaiters ? row->state.queue_length() : 0,
                      order_ <= Order::kRate ? row->grants_per_second : 0,
                      order_ == Order::kAge ? AgeOfLock(*row) : absl::ZeroDuration());
  };
  std::sort(rows.begin(), rows.end(), [&](const LockRow* a, const LockRow* b) {
    return weight(a) != weight(b) ? weight(b) < weight(a) : a->state.key() < b->state.key();
  });
  std::vector<std::vector<std::string>> cells;
  for (const LockRow* row : Visible(std::move(rows))) {
    cells.push_back(LockCells(*row, sample.has_rates));
  }
  const std::vector<Column> columns = {{"KEY"},         {"MODE"},       {"WAIT", true},
                                       {"RATE", true},  {"HELD", true}, {"LEASE", true},
                                       {"LIMIT", true}, {"HOLDER"},     {"CLIENT"}};
  return LayOutTable(columns, std::move(cells), width);
}

std::vector<std::string> View::WaiterTable(const Sample& sample, size_t width) {
  std::vector<std::pair<absl::Duration, std::vector<std::string>>> waiters;
  for (const LockRow& row : sample.locks) {
    for (const v1::WaiterInLine& waiter : row.state.waiters()) {
      std::vector<std::string> cells = WaiterCells(row.state, waiter);
      if (!absl::StrContains(absl::StrJoin(cells, "\n"), filter_)) continue;
      waiters.emplace_back(client::FromMessage(waiter.waiting_for()), std::move(cells));
    }
  }
  std::ranges::sort(waiters, std::greater());
  std::vector<const std::vector<std::string>*> rows;
  rows.reserve(waiters.size());
  for (const auto& waiter : waiters) rows.push_back(&waiter.second);
  std::vector<std::vector<std::string>> cells;
  for (const auto* row : Visible(std::move(rows))) cells.push_back(*row);
  return LayOutTable({{"KEY"}, {"MODE"}, {"WAITED", true}, {"WAITER"}, {"CLIENT"}},
                     std::move(cells), width);
}

std::vector<std::string> View::SessionTable(const Sample& sample, size_t width) {
  std::vector<const v1::SessionInfo*> rows;
  for (const v1::SessionInfo& session : sample.sessions) {
    const std::string names = absl::StrCat(DescribeProcess(session), "\n", session.principal(),
                                           "\n", DescribeKeys(session));
    if (absl::StrContains(names, filter_)) rows.push_back(&session);
  }
  std::stable_sort(rows.begin(), rows.end(), [](const auto* a, const auto* b) {
    return a->holds() + a->waiting() > b->holds() + b->waiting();
  });
  std::vector<std::vector<std::string>> cells;
  for (const v1::SessionInfo* session : Visible(std::move(rows))) {
    const char* const state = session->connected() ? "open" : "silent";
    cells.push_back({session->session_id(), session->closing() ? "closing" : state,
                     absl::StrCat(session->holds()), absl::StrCat(session->waiting()),
                     ShortDuration(session->age()), session->principal(), DescribeProcess(*session),
                     DescribeKeys(*session)});
  }
  const std::vector<Column> columns = {{"SESSION"},    {"STATE"},     {"HOLDS", true},
                                       {"WAIT", true}, {"AGE", true}, {"PRINCIPAL"},
                                       {"CLIENT"},     {"KEYS"}};
  return LayOutTable(columns, std::move(cells), width);
}

std::string View::Help() const {
  if (edits_filter_) return absl::StrCat("Filter: ", filter_, "_   Enter keep  Esc clear");
  std::string help = absl::StrCat("q quit  Tab ", page_ == Page::kLocks ? "sessions" : "locks");
  if (page_ != Page::kWaiters) absl::StrAppend(&help, "  w waiters");
  if (page_ == Page::kLocks) {
    absl::StrAppend(&help, "  s sort: ", kOrderNames[static_cast<size_t>(order_)]);
  }
  absl::StrAppend(&help, "  / filter", filter_.empty() ? "" : ": ", filter_);
  if (matching_rows_ > page_rows_) {
    absl::StrAppend(&help, "  j k scroll: ", first_row_ + 1, "-", first_row_ + page_rows_, " of ",
                    matching_rows_);
  }
  return help;
}

std::vector<std::string> View::Render(size_t width, std::optional<size_t> height) {
  constexpr size_t kOtherLines = kHeaderLine + 2;
  page_rows_ = std::max(height.value_or(kLastRow), kOtherLines + 1) - kOtherLines;
  std::vector<std::string> lines = {FitToWidth(title_, width)};
  if (sample_.has_value()) {
    const std::string& failure =
        page_ == Page::kSessions ? sample_->sessions_failure : sample_->failure;
    lines.push_back(FitToWidth(Summary(*sample_), width));
    lines.push_back(FitToWidth(failure.empty() ? Notice(*sample_) : failure, width));
    const auto table = page_ == Page::kSessions  ? SessionTable(*sample_, width)
                       : page_ == Page::kWaiters ? WaiterTable(*sample_, width)
                                                 : LockTable(*sample_, width);
    lines.insert(lines.end(), table.begin(), table.end());
  } else {
    lines.push_back(FitToWidth("Connecting...", width));
  }
  if (!height.has_value()) return lines;
  lines.resize(std::max<size_t>(*height, 1) - 1, std::string(width, ' '));
  lines.push_back(FitToWidth(Help(), width));
  return lines;
}

}  // namespace holdfast::cli
