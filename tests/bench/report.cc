// SPDX-License-Identifier: Apache-2.0
#include "tests/bench/report.h"

#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"

namespace holdfast::bench {
namespace {

std::string Number(double value) {
  if (value < 10) return absl::StrFormat("%.2f", value);
  if (value < 100) return absl::StrFormat("%.1f", value);
  return absl::StrFormat("%.0f", value);
}

std::string WantedText(const Figure& figure) {
  switch (figure.wanted) {
    case Figure::Wanted::kRatioAtLeast:
      return absl::StrFormat(">= %.2f", figure.bound);
    case Figure::Wanted::kRatioAtMost:
      return absl::StrFormat("<= %.2f", figure.bound);
    case Figure::Wanted::kValueAtLeast:
      return absl::StrFormat(">= %s %s", Number(figure.bound), figure.unit);
    case Figure::Wanted::kValueAtMost:
      return absl::StrFormat("<= %s %s", Number(figure.bound), figure.unit);
    case Figure::Wanted::kNothing:
      break;
  }
  return "";
}

}  // namespace

double Median(std::vector<double> values) {
  if (values.empty()) return 0;
  std::sort(values.begin(), values.end());
  return (values[(values.size() - 1) / 2] + values[values.size() / 2]) / 2;
}

double Percentile(std::vector<double> values, double part) {
  if (values.empty()) return 0;
  const auto at =
      values.begin() + static_cast<std::ptrdiff_t>(part * static_cast<double>(values.size()));
  std::nth_element(values.begin(), at, values.end());
  return *at;
}

std::optional<double> Figure::floor() const {
  if (floors.empty()) return std::nullopt;
  return Median(floors);
}

std::optional<double> Figure::ratio() const {
  if (floors.empty()) return std::nullopt;
  std::vector<double> ratios;
  for (size_t i = 0; i < values.size(); ++i) ratios.push_back(values[i] / floors[i]);
  return Median(std::move(ratios));
}

bool Figure::invalid() const {
  const auto impossible = [](double value) { return !std::isfinite(value) || value < 0; };
  const auto unusable = [&](double floor) { return impossible(floor) || floor == 0; };
  return std::any_of(values.begin(), values.end(), impossible) ||
         std::any_of(floors.begin(), floors.end(), unusable);
}

absl::Status Report::Validate() const {
  for (const Figure& figure : figures_) {
    if (figure.invalid()) return absl::InternalError("an impossible value in: " + figure.name);
  }
  return absl::OkStatus();
}

std::string Figure::verdict() const {
  if (invalid()) return "invalid";
  bool pass = false;
  switch (wanted) {
    case Wanted::kNothing:
      return "";
    case Wanted::kRatioAtLeast:
      pass = ratio().value_or(0) >= bound;
      break;
    case Wanted::kRatioAtMost:
      pass = ratio().value_or(bound + 1) <= bound;
      break;
    case Wanted::kValueAtLeast:
      pass = value() >= bound;
      break;
    case Wanted::kValueAtMost:
      pass = value() <= bound;
      break;
  }
  return pass ? "pass" : "short";
}

absl::Status Report::CompareWith(const std::string& json) {
  const nlohmann::json old = nlohmann::json::parse(json, nullptr, false);
  if (!old.is_object() || !old.contains("figures")) {
    return absl::InvalidArgumentError("not what --json writes");
  }
  before_.emplace();
  for (const nlohmann::json& row : old["figures"]) {
    Old& before = (*before_)[row.value("id", "")];
    before.value = row.value("value", 0.0);
    if (row.contains("ratio")) before.ratio = row.value("ratio", 0.0);
  }
  return absl::OkStatus();
}

// "0.42 +12 %": what it was, and how much more it is now. Ratios, where both runs have one: the
// machine is not the same.
std::string Report::Before(const Figure& figure) const {
  if (!before_.has_value()) return "";
  const auto old = before_->find(figure.id);
  if (old == before_->end()) return "      new";
  const std::optional<double> ratio = figure.ratio();
  const bool ratios = ratio.has_value() && old->second.ratio.has_value();
  const double was = ratios ? *old->second.ratio : old->second.value;
  const double now = ratios ? *ratio : figure.value();
  if (was == 0) return "";
  return absl::StrFormat("  %7s %+4.0f %%", Number(was), (now / was - 1) * 100);
}

std::string Report::Table() const {
  constexpr char kRow[] = "%-50s %9s %-4s %9s %6s  %-10s %-5s%s\n";
  std::string text = absl::StrFormat(kRow, "figure", "value", "", "floor", "ratio", "reach", "",
                                     before_.has_value() ? "   before, now" : "");
  for (const Figure& figure : figures_) {
    const std::optional<double> floor = figure.floor();
    const std::optional<double> ratio = figure.ratio();
    absl::StrAppend(&text, absl::StrFormat(kRow, figure.name, Number(figure.value()), figure.unit,
                                           floor.has_value() ? Number(*floor) : "",
                                           ratio.has_value() ? absl::StrFormat("%.2f", *ratio) : "",
                                           WantedText(figure), figure.verdict(), Before(figure)));
  }
  return text;
}

std::string Report::Json(int rounds) const {
  nlohmann::ordered_json figures = nlohmann::ordered_json::array();
  for (const Figure& figure : figures_) {
    nlohmann::ordered_json row = {{"id", figure.id},
                                  {"name", figure.name},
                                  {"unit", figure.unit},
                                  {"value", figure.value()},
                                  {"values", figure.values}};
    if (const std::optional<double> floor = figure.floor()) {
      row["floor_name"] = figure.floor_name;
      row["floor"] = *floor;
      row["floors"] = figure.floors;
      row["ratio"] = *figure.ratio();
    }
    if (figure.wanted != Figure::Wanted::kNothing) {
      row["wanted"] = WantedText(figure);
      row["verdict"] = figure.verdict();
    }
    figures.push_back(std::move(row));
  }
  return nlohmann::ordered_json{{"rounds", rounds}, {"figures", figures}}.dump(2) + "\n";
}

}  // namespace holdfast::bench
