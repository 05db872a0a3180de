#pragma once

#include <map>
#include <string>
#include <string_view>
#include <utility>

namespace rutile::config {

// The values of a node's settings by their names, each as Setting::Set() takes it.
using SettingTexts = std::map<std::string, std::string>;

// Returns `word` in a form that a shell reads as one literal word.
std::string QuoteForShell(std::string_view word);

// Writes shell commands that reach the node with the given settings, using the node's own
// certificate and secret.
class ClusterCommands {
 public:
  explicit ClusterCommands(SettingTexts node) : node_(std::move(node)) {}

  // Returns a command that posts `json` to `route` of PD's HTTP API.
  std::string Post(std::string_view route, std::string_view json) const;
  // Returns a command of `rutile`. `arguments` must already be quoted.
  std::string Rutile(std::string_view arguments) const;

 private:
  std::string Address() const;
  // Returns " FLAG VALUE", or nothing if the node lacks `setting`.
  std::string Flag(std::string_view flag, const std::string& setting) const;

  const SettingTexts node_;
};

}  // namespace rutile::config
