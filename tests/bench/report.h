// SPDX-License-Identifier: Apache-2.0
//
// What was measured, its floor, and whether it is what was wanted.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"

namespace holdfast::bench {

double Median(std::vector<double> values);
// 0 < `part` < 1.
double Percentile(std::vector<double> values, double part);

// A row. Values and floors of one round stand at the same place, and only those are compared: the
// machine is not the same from one minute to the next.
struct Figure {
  enum class Wanted { kNothing, kRatioAtLeast, kRatioAtMost, kValueAtLeast, kValueAtMost };

  std::string id;    // in JSON
  std::string name;  // for people
  std::string unit;
  std::string floor_name = {};  // empty: it has none
  Wanted wanted = Wanted::kNothing;
  double bound = 0;
  std::vector<double> values = {};
  std::vector<double> floors = {};

  void Measured(double value) { values.push_back(value); }
  void Measured(double value, double floor) {
    values.push_back(value);
    floors.push_back(floor);
  }

  double value() const { return Median(values); }
  // Medians; nothing where there is no floor.
  std::optional<double> floor() const;
  std::optional<double> ratio() const;
  std::string verdict() const;  // "invalid", "pass", "short", or "" where nothing is wanted
  // Whether a round gave what cannot be: a negative or infinite value, or a floor of 0.
  bool invalid() const;
};

class Report {
 public:
  // The figure stays where it is.
  Figure& Add(Figure figure) { return figures_.emplace_back(std::move(figure)); }

  bool empty() const { return figures_.empty(); }
  // Fails with the name of the first invalid figure.
  absl::Status Validate() const;

  // Has the table show an older run's figures beside this one's. `json`: what Json() answered then.
  absl::Status CompareWith(const std::string& json);

  std::string Table() const;
  std::string Json(int rounds) const;

 private:
  struct Old {
    double value = 0;
    std::optional<double> ratio;
  };
  std::string Before(const Figure& figure) const;

  std::optional<std::map<std::string, Old>> before_;  // by id
  std::deque<Figure> figures_;
};

}  // namespace holdfast::bench
