#include "cmd/backup/backup_events.h"

#include <utility>

#include "base/printable.h"
#include "proto/rutile/events.pb.h"

namespace rutile::cmd {

BackupEvents::BackupEvents(const ClientFlags& flags, std::string activity, std::string location)
    : flags_(flags), activity_(std::move(activity)), location_(std::move(location)) {
  // An event is not worth a long wait for nodes that are down.
  flags_.timeout_ms = 2000;
  flags_.is_timeout_given = false;
  Record("started", {}, "");
}

void BackupEvents::RecordEnd(const Status& status, const std::string& result) const {
  Record(status.ok() ? "finished" : "failed", status, status.ok() ? result : "");
}

void BackupEvents::Record(const char* stage, const Status& status,
                          const std::string& result) const {
  ClusterEvent event;
  event.set_level(status.ok() ? "info" : "error");
  event.set_message(activity_ + " " + stage);
  event.set_reason(status.ok() ? "requested" : Printable(status.message()));
  for (const auto& [name, value] :
       {std::pair("location", location_), std::pair("result", result)}) {
    ClusterEvent::Detail& detail = *event.add_details();
    detail.set_name(name);
    detail.set_value(Printable(value));
  }
  const Result<std::unique_ptr<ClientSession>> session = ClientSession::Open(flags_);
  if (!session.ok()) return;
  static_cast<void>(
      session.value()->CallAny("/rutile.Events/RecordBackup", event, "has no event log"));
}

}  // namespace rutile::cmd
