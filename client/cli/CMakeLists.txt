# SPDX-License-Identifier: Apache-2.0
# Everything but main, so that tests can call commands without a process.
holdfast_library(holdfast_cli RECURSE EXCLUDE main.cc
  DEPS holdfast_client holdfast_base CLI11::CLI11 nlohmann_json::nlohmann_json)
target_compile_definitions(holdfast_cli PRIVATE HOLDFAST_VERSION="${PROJECT_VERSION}")
holdfast_program(holdfast SOURCE main.cc DEPS holdfast_cli)
