#include "node/feeds_json.h"

#include <algorithm>
#include <functional>
#include <nlohmann/json.hpp>
#include <utility>
#include <vector>

#include "base/json.h"
#include "base/printable.h"
#include "feed/feeds.h"

namespace rutile::node {
namespace {

nlohmann::ordered_json ConsumerJson(const feed::Statistics::Consumer& consumer) {
  nlohmann::ordered_json json = {{"id", consumer.id.value()},
                                 {"name", Printable(consumer.name)},
                                 {"registrations", consumer.registrations},
                                 {"scans", consumer.scans},
                                 {"queued_bytes", consumer.queued_bytes},
                                 {"rows", consumer.rows},
                                 {"resolved_ts", nullptr},
                                 {"lag_seconds", nullptr}};
  if (!consumer.resolved_ts.IsZero()) {
    json["resolved_ts"] = std::to_string(consumer.resolved_ts.value());
    json["lag_seconds"] = ToSeconds(consumer.lag);
  }
  return json;
}

}  // namespace

std::string FeedsJson(const feed::Statistics& feeds) {
  std::vector<const feed::Statistics::Consumer*> listed;
  listed.reserve(feeds.consumers.size());
  for (const feed::Statistics::Consumer& consumer : feeds.consumers) listed.push_back(&consumer);
  std::ranges::stable_sort(listed, std::greater(), &feed::Statistics::Consumer::lag);
  listed.resize(std::min(listed.size(), kMaxListedConsumers));
  nlohmann::ordered_json consumers = nlohmann::ordered_json::array();
  for (const feed::Statistics::Consumer* consumer : listed) {
    consumers.push_back(ConsumerJson(*consumer));
  }
  return DumpJson(nlohmann::ordered_json{{"consumer_count", feeds.consumers.size()},
                                         {"consumers", std::move(consumers)},
                                         {"regions", feeds.regions},
                                         {"memory_bytes", feeds.memory_bytes},
                                         {"memory_limit_bytes", feeds.memory_limit_bytes},
                                         {"rows", feeds.rows},
                                         {"bytes", feeds.bytes},
                                         {"scans", feeds.scans},
                                         {"disconnects", feeds.disconnects},
                                         {"late_rows", feeds.late_rows}});
}

}  // namespace rutile::node
