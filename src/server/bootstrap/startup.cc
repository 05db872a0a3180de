#include "server/bootstrap/startup.h"

#include <cstddef>

#include "transport/h2/listen_address.h"

namespace rutile::server {
namespace {

// How often a node that cannot start yet logs what it waits for.
constexpr Duration kStartupReminder = Seconds(60);
constexpr Duration kNamePoll = Milliseconds(500);
constexpr Duration kPlacementPoll = Milliseconds(50);

}  // namespace

Result<posix::FileShares> ReserveOpenFiles(Logger& logger) {
  RUTILE_ASSIGN_OR_RETURN(const std::size_t limit, posix::RaiseFileLimit());
  RUTILE_ASSIGN_OR_RETURN(const posix::FileShares shares, posix::DivideFileLimit(limit));
  if (shares.is_low) {
    RUTILE_LOG(
        logger, kWarn, "the open file limit is low; raise the hard limit (ulimit -Hn, LimitNOFILE)",
        {"limit", std::to_string(limit)}, {"for_connections", std::to_string(shares.connections)},
        {"for_tables", std::to_string(shares.engine)});
  }
  return shares;
}

Status AwaitOwnName(const std::string& listen, Logger& logger,
                    const std::function<bool(Duration)>& pause) {
  for (Duration waited{0};; waited += kNamePoll) {
    Status status = transport::CheckHostIsLocal(listen);
    if (status.ok()) return status;
    if (waited % kStartupReminder == Duration(0)) {
      RUTILE_LOG(logger, kWarn,
                 "this node's host name does not resolve to this machine yet; the node starts when "
                 "it does",
                 {"listen", listen}, {"error", status.ToString()});
    }
    if (!pause(kNamePoll)) return status;
  }
}

Status AwaitPlacement(const std::function<bool()>& has_placement, const std::string& node_name,
                      Logger& logger, const std::function<bool(Duration)>& pause) {
  for (Duration waited{0}; !has_placement(); waited += kPlacementPoll) {
    if (waited % kStartupReminder == Duration(0)) {
      RUTILE_LOG(logger, kInfo, "waiting for the placement snapshot", {"name", node_name});
    }
    if (!pause(kPlacementPoll)) {
      return Status(Code::kUnavailable, "the node was stopped before it had joined");
    }
  }
  return {};
}

}  // namespace rutile::server
