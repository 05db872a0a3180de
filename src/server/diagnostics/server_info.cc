#include "server/diagnostics/server_info.h"

#include <fmt/core.h>

#include <algorithm>
#include <fstream>
#include <iterator>
#include <sstream>

#include "base/printable.h"

namespace rutile::server {

void AddInfoItem(const std::string& type, const std::string& name, const InfoPairs& pairs,
                 ServerInfo* info) {
  constexpr std::size_t kMaxValueBytes = 1024;
  if (pairs.empty()) return;
  diagnosticspb::ServerInfoItem& item = *info->add_items();
  item.set_tp(type);
  item.set_name(Printable(name));
  for (const auto& [key, value] : pairs) {
    diagnosticspb::ServerInfoPair& pair = *item.add_pairs();
    pair.set_key(Printable(key));
    pair.set_value(Printable(value, kMaxValueBytes));
  }
}

InfoPairs SpacePairs(std::uint64_t total, std::uint64_t free) {
  const std::uint64_t used = total - std::min(free, total);
  // Despite their names, TiKV and TiDB report these from 0 to 1.
  const auto fraction = [total](std::uint64_t part) {
    return fmt::format("{:.2f}",
                       total == 0 ? 0 : static_cast<double>(part) / static_cast<double>(total));
  };
  return {{"total", std::to_string(total)},
          {"used", std::to_string(used)},
          {"free", std::to_string(free)},
          {"used-percent", fraction(used)},
          {"free-percent", fraction(free)}};
}

std::vector<std::string> ReadKernelLines(const std::string& path) {
  std::ifstream file(path);
  std::vector<std::string> lines;
  for (std::string line; std::getline(file, line);) lines.push_back(line);
  return lines;
}

std::string ReadKernelValue(const std::string& path) {
  const std::vector<std::string> lines = ReadKernelLines(path);
  return lines.empty() ? "" : lines.front();
}

std::vector<std::vector<std::string>> ReadKernelTable(const std::string& path) {
  std::vector<std::vector<std::string>> table;
  for (std::string& line : ReadKernelLines(path)) {
    std::ranges::replace(line, ':', ' ');
    std::istringstream words(line);
    table.emplace_back(std::istream_iterator<std::string>(words),
                       std::istream_iterator<std::string>());
  }
  return table;
}

}  // namespace rutile::server
