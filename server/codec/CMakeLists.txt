# SPDX-License-Identifier: Apache-2.0
holdfast_library(holdfast_codec DEPS holdfast_engine holdfast_proto holdfast_base gRPC::grpc++)
