#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "kv/ingest/ingest_files.h"
#include "store/apply/blocking_step.h"
#include "store/region/region.h"

namespace rutile::kv {

// The value of a kIngest mutation. It names SSTs that every replica already has on its disk.
struct IngestCommand {
  // The command has no effect in any other epoch. With another `version`, the keys may lie outside
  // the region. With another `conf_version`, there may be a replica that lacks the files.
  store::RegionEpoch epoch = {};
  std::uint64_t token = 0;  // See IngestionId.
  std::vector<ImportContents> imports = {};

  friend bool operator==(const IngestCommand&, const IngestCommand&) = default;
};

std::string EncodeIngestCommand(const IngestCommand& command);
// Returns kCorruption for malformed input, which includes a command without imports.
Result<IngestCommand> DecodeIngestCommand(std::string_view bytes);

// Returns the step that applies `command`. It ingests the SSTs atomically with the applied position
// and then removes them. If one is missing or damaged, it ingests nothing and fails with
// kCorruption.
//
// `is_sole_replica` says that the region has no other replica, so that apply skips the command
// after that failure. The step then makes sure that it fails again if the entry is replayed.
//
// Unless `metadata` is empty, it replaces the encoded RegionMetadata in the same atomic ingestion.
store::BlockingStep IngestStep(IngestCommand command, bool is_sole_replica, std::string metadata);

}  // namespace rutile::kv
