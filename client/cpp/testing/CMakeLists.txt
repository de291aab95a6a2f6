# SPDX-License-Identifier: Apache-2.0
holdfast_library(holdfast_testing DEPS holdfast_lock holdfast_client)
