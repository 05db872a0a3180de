#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>

#include "sim/cluster/client_streams.h"

namespace cdcpb {
class Event;
class ResolvedTs;
}  // namespace cdcpb

namespace rutile::sim {

// Checks the events that a node sends on one change feed stream against the rules on which TiCDC
// relies. client::Watch drops repeated and late rows, so its output would hide such violations.
//
// - Every event belongs to a registration that has not ended.
// - A row has a commit_ts above the checkpoint and above every resolved timestamp that was sent.
// - Resolved timestamps come only after the incremental scan, and never decrease.
class FeedProtocolChecker final : public StreamTap {
 public:
  explicit FeedProtocolChecker(std::function<void(const std::string&)> report)
      : report_(std::move(report)) {}

  void OnRequest(const transport::Message& message) override;
  void OnResponse(const transport::Message& message) override;

 private:
  struct Registration {
    std::uint64_t checkpoint = 0;
    std::uint64_t resolved = 0;
    bool has_untimed_rows = false;  // It asked for an initial state or for live raw keys.
    bool is_initialized = false;
  };

  void CheckEvent(const cdcpb::Event& event);
  void CheckResolved(const cdcpb::ResolvedTs& resolved);
  void Report(std::uint64_t region, const std::string& what);

  const std::function<void(const std::string&)> report_;
  // The key is the region id and the request id.
  std::map<std::pair<std::uint64_t, std::uint64_t>, Registration> registrations_;
};

}  // namespace rutile::sim
