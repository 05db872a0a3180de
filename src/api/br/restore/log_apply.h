#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "api/br/restore/log_records.h"
#include "api/br/services.h"
#include "proto/import_sstpb.pb.h"

namespace rutile::br {

// Serves one ImportSST/Apply call on a region's leader. It reads parts of a log backup, and writes
// their entries through the Raft log. A failure may leave some written, and BR repeats the call.
//
// Not thread-safe. If it is destroyed before it has responded, the client gets kUnavailable.
class LogApply {
 public:
  // The messages stay valid until `done` is invoked or destroyed.
  LogApply(std::shared_ptr<const Deps> deps, const import_sstpb::ApplyRequest& request,
           import_sstpb::ApplyResponse* response, rpc::Done done);

  // Checks the request without blocking, and returns the memory that Run() needs.
  Result<std::uint64_t> Prepare();
  // Does the work and responds. Returns the bytes that it has read. It blocks.
  std::uint64_t Run();
  void Respond(const Status& status);

 private:
  struct Part {
    const import_sstpb::KVMeta& meta;
    const import_sstpb::RewriteRule& rule;
  };

  Status ApplyAll();
  Status ApplyPart(const Part& part);
  Status ApplyEntry(const Part& part, std::string_view old_key, std::string_view value);
  Status WriteRecords();
  // Calls `start` with a callback, and waits for its result. Fails if the node stops.
  template <class Outcome>
  Result<Outcome> Await(const auto& start) const;

  const std::shared_ptr<const Deps> deps_;
  const import_sstpb::ApplyRequest& request_;
  import_sstpb::ApplyResponse* const response_;
  rpc::Done done_;
  std::vector<Part> parts_;
  std::unique_ptr<external::Storage> storage_;
  LogRecords records_;
  std::uint64_t fetched_bytes_ = 0;
  Instant busy_since_ = {};  // The end of the last wait for the storage or the region.
  std::optional<store::RegionError> region_error_;
};

}  // namespace rutile::br
