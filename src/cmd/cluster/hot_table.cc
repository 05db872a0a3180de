#include "cmd/cluster/hot_table.h"

#include <cstdio>
#include <nlohmann/json.hpp>

#include "base/json.h"

namespace rutile::cmd {

void PrintHotRanges(const std::string& hot) {
  using nlohmann::json;
  const json ranges = ParseJson<json>(hot);
  if (ranges.empty()) {
    std::printf("\nno range was busy in the last ten seconds\n");
    return;
  }
  std::printf("\n%-7s %-8s %9s %9s %9s %6s  %s\n", "region", "node", "reads/s", "writes/s", "KiB/s",
              "cores", "keys");
  for (const json& range : ranges) {
    std::printf("%-7s %-8s %9.0f %9.0f %9.0f %6.2f  [\"%s\", \"%s\")\n",
                range["region"].dump().c_str(), range.value("node", "").c_str(),
                range.value("reads_per_second", 0.0), range.value("writes_per_second", 0.0),
                range.value("bytes_per_second", 0.0) / 1024, range.value("processors", 0.0),
                range.value("start_key", "").c_str(), range.value("end_key", "").c_str());
    if (!range.contains("key")) continue;
    std::printf("        hot key \"%s\": %.0f requests/s; no split can spread those\n",
                range.value("key", "").c_str(), range.value("key_requests_per_second", 0.0));
  }
}

}  // namespace rutile::cmd
