# SPDX-License-Identifier: Apache-2.0
# Everything but main, so that tests can call commands without a process.
holdfast_library(holdfast_cli RECURSE EXCLUDE main.cc
  DEPS holdfast_client holdfast_base holdfast_version CLI11::CLI11 nlohmann_json::nlohmann_json)
holdfast_program(holdfast SOURCE main.cc DEPS holdfast_cli)
