# SPDX-License-Identifier: Apache-2.0
holdfast_library(holdfast_engine RECURSE DEPS holdfast_base)

# GCC 12 takes the unused inline space of an absl::InlinedVector of plain records for an uninitialised read.
target_compile_options(holdfast_engine PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-maybe-uninitialized>)
