#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "base/mutex.h"
#include "job/cluster.h"
#include "job/work.h"
#include "transfer/log_backup/segment_writer.h"

namespace rutile::backup {

// Copies the transactional commits of a period by scanning every region that has changed. The log
// backup uses it where the change feed cannot serve. It works in key order, so its memory does not
// depend on the size of transactions, but it sees no range deletions and no imports.
//
// Not thread-safe: one thread uses it at a time.
class CommitExport {
 public:
  // `cluster` must outlive this object.
  CommitExport(job::Cluster& cluster, std::uint64_t span_bytes, job::WorkOptions work)
      : cluster_(cluster), span_bytes_(span_bytes), work_(std::move(work)) {}

  // Adds the commits of `scope` in (since, writer.timestamp()] to `writer`.
  Status Run(const BackupRange& scope, std::uint64_t since, SegmentWriter& writer);

 private:
  // Maps the serialized range of an export request to the token (ExportResponse::mark) that the
  // node returned for it. A node skips the scan if the token shows that the region is unchanged.
  using ChangeTokens = std::map<std::string, std::string>;

  Status CopyRange(const BackupRange& range, std::uint64_t since, job::WorkRunner& work,
                   SegmentWriter& writer, ChangeTokens* change_tokens);

  job::Cluster& cluster_;
  const std::uint64_t span_bytes_;
  const job::WorkOptions work_;
  ChangeTokens change_tokens_;  // They are valid for a run that begins at `tokens_ts_`.
  std::uint64_t tokens_ts_ = 0;
  Mutex mutex_;  // Guards the tokens that the jobs of a run fill.
};

}  // namespace rutile::backup
