# SPDX-License-Identifier: Apache-2.0
add_subdirectory(lib)
add_subdirectory(cpp)
add_subdirectory(cli)
