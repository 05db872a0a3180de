#pragma once

#include <functional>
#include <string>
#include <vector>

#include "client/channel.h"
#include "monitoring/events/journal.h"
#include "monitoring/history/history.h"
#include "node/node.h"
#include "rpc/dispatch/slow_requests.h"

namespace rutile::rpc::console {

struct SettingValue {
  std::string name = {};
  std::string value = {};
  std::string origin = {};
  std::string description = {};
};

// The components of one node from which the console's data come. All of them are thread-safe.
struct Sources {
  node::Node& node;
  const monitoring::History& history;
  const monitoring::EventJournal& events;
  const SlowRequests& slow_requests;
  std::function<std::vector<SettingValue>()> settings;  // It leaves out secrets.
  client::Connect connect;                              // Opens a channel to another node.
};

}  // namespace rutile::rpc::console
