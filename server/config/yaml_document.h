// SPDX-License-Identifier: Apache-2.0
//
// Reads the YAML of the configuration file and of the policy file.
#pragma once

#include <yaml-cpp/yaml.h>

#include <string>
#include <vector>

namespace holdfast::server {

// The documents of a text, at most 16. Throws YAML::Exception like YAML::LoadAll, which never
// returns for some invalid texts, such as a single comma. It also throws for line ends that
// YAML::LoadAll would misread, such as CR alone.
std::vector<YAML::Node> LoadYamlDocuments(const std::string& text);

}  // namespace holdfast::server
