#pragma once

#include <cstdint>
#include <vector>

#include "job/work.h"
#include "transfer/repository/ranges.h"
#include "transfer/repository/repository.h"

// Checks the stored files of spans without decoding them. Verify() also decodes.
namespace rutile::backup {

// How thoroughly files are checked.
enum class CheckDepth : std::uint8_t {
  kPresence,  // Lists the files.
  kChecksum,  // Reads the files.
};

using SpanList = std::vector<const BackupSpan*>;
SpanList ListOf(const Spans& spans);

// Returns a status for each span: OK, or kCorruption naming a missing or damaged file. Any other
// failure of the storage fails the whole call.
Result<std::vector<Status>> CheckFiles(Repository& repository, const SpanList& spans,
                                       CheckDepth depth, const job::WorkOptions& options);
// Returns the first error that CheckFiles() finds.
Status RequireFiles(Repository& repository, const SpanList& spans, CheckDepth depth,
                    const job::WorkOptions& options);

// Returns the files that a span refers to.
std::vector<const BackupObject*> ObjectsOf(const BackupSpan& span);

}  // namespace rutile::backup
