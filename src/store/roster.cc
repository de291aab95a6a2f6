// SPDX-License-Identifier: Apache-2.0
#include "src/store/roster.h"

#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace holdfast {
namespace {

// A report is "HISTORY,NUMBER,VOUCHES". The history is empty for a daemon that has had none.
struct Report {
  absl::string_view history;
  int64_t number = 0;
  bool vouches = false;
};

std::optional<Report> ParseReport(absl::string_view text) {
  const std::vector<absl::string_view> parts = absl::StrSplit(text, ',');
  int64_t number = 0;
  if (parts.size() < 3 || !absl::SimpleAtoi(parts[1], &number)) return std::nullopt;
  return Report{parts[0], number, parts[2] == "1"};
}

}  // namespace

void Roster::OnNewHistory(std::string history, BootTime now) {
  lost_history_ = std::exchange(history_, std::move(history));
  if (!has_served_) lost_history_.clear();
  lost_roster_ = std::exchange(roster_, {});
  vouches_ = now < lost_roster_.vouches_until;
  in_grace_ = true;
  awaited_.clear();
  OnLapsed();
}

void Roster::OnLapsed() {
  is_member_ = false;
  needs_.reset();
}

void Roster::OnResponse(Response response, BootTime dated, BootTime now) {
  in_grace_ = response.in_grace;
  wanted_ = response.wanted;
  confirmed_ = response.confirmed;
  is_called_ = false;
  if (!needs_.has_value()) {
    needs_ = wanted_;
    joined_ = now;
  }
  if (confirmed_ >= *needs_ || !response.vouched || dated >= member_by()) is_member_ = true;
  ends_with_ = 0;
  if (in_grace_) return Judge(response.entries);

  has_served_ = true;
  has_kept_ = has_kept_ || response.keeps;
  lost_roster_ = {};
  if (confirmed_ >= wanted_) all_members_at_ = std::max(all_members_at_, dated);
  if (response.number == 0 || response.number < roster_.number) return;
  roster_.number = response.number;
  roster_.names.clear();
  for (Entry& entry : response.entries) roster_.names.push_back(std::move(entry.name));
  if (response.keeps) roster_.vouches_until = dated + TermOf(max_lease_);
}

void Roster::Judge(const std::vector<Entry>& entries) {
  if (lost_roster_.number == 0 || entries.empty()) return;
  awaited_.clear();
  absl::flat_hash_set<absl::string_view> reported;
  int keepers = 0;
  for (const Entry& entry : entries) {
    const std::optional<Report> report = ParseReport(entry.report);
    if (report.has_value() && report->history == lost_history_) {
      if (report->number > lost_roster_.number) {  // that daemon decides
        lost_roster_.names.clear();
        return awaited_.clear();
      }
      reported.insert(entry.name);
      keepers += report->vouches ? 1 : 0;
    } else if (!report.has_value() || !report->history.empty()) {
      awaited_ = entry.name;
    }
  }
  for (const std::string& name : lost_roster_.names) {
    if (!reported.contains(name)) awaited_ = name;
  }
  if (awaited_.empty() && keepers >= 2 && !lost_roster_.names.empty()) ends_with_ = entries.size();
}

Roster::Request Roster::Next(bool may_keep, bool restored) const {
  Request request;
  if (!is_member_) return request;
  const bool only_confirms = OwesConfirmation() && roster_.number >= wanted_ && !is_called_;
  request.keeps = takes_part_ && may_keep && !only_confirms;
  request.reads = OwesConfirmation() && roster_.number < wanted_;
  request.has_kept = has_kept_;
  request.confirms = roster_.number;
  if (!in_grace_ || !takes_part_) return request;
  if (restored) {
    request.report = absl::StrCat(lost_history_, ",", lost_roster_.number, vouches_ ? ",1" : ",0");
  }
  request.reads = !lost_roster_.names.empty();
  request.ends_with = ends_with_;
  if (request.reads) request.awaited = awaited_;
  return request;
}

bool Roster::IsUrgent() const { return is_called_ || OwesConfirmation() || ends_with_ > 0; }

}  // namespace holdfast
