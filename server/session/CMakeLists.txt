# SPDX-License-Identifier: Apache-2.0
holdfast_library(holdfast_session DEPS holdfast_codec holdfast_engine holdfast_proto holdfast_base)
