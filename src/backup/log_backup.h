#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "backup/cluster.h"
#include "backup/repository/repository.h"
#include "backup/work.h"

namespace rutile::backup {

// Copies the commits of transactions, a segment at a time, so that a restore can end at any
// timestamp. Raw keys have no versions, and are in backups only. One thread at a time.
class Archive {
 public:
  struct Options {
    // For so long after a segment the cluster keeps what the next one needs.
    Duration keep = Seconds(std::int64_t{6} * 3600);
    std::uint64_t span_bytes = std::uint64_t{8} << 20;
    WorkOptions work = {};
  };

  // The references outlive it.
  Archive(Cluster& cluster, Repository& repository, Options options)
      : cluster_(cluster), repository_(repository), options_(std::move(options)) {}

  // Finds where to go on: behind the last segment, else behind the newest backup, else now,
  // whichever the cluster still has the commits for. Returns that timestamp.
  Result<std::uint64_t> Begin();
  // Adds all commits up to now. After an error it may be called again; after kOutOfRange and
  // kNotFound, Begin() comes first.
  Result<BackupManifest> AddSegment();
  // The cluster need not keep anything for it any more. Returns kNotFound if it keeps nothing for
  // this location.
  Status End();
  // Makes the cluster keep the commits for the next segment for another `Options::keep`. It does
  // not use the storage. Before Begin(), it renews the barrier of an earlier run, if there is one.
  Status RenewBarrier();

 private:
  using Marks = std::map<std::string, std::string>;  // By the range that was asked for.

  std::string Service() const;
  // Removes what a failed attempt has written, as far as the storage allows. Prune does the rest.
  void Discard(const BackupManifest& segment);
  Status CopyCommits(const BackupRange& range, Work& work, BackupManifest* segment, Marks* marks);

  Cluster& cluster_;
  Repository& repository_;
  const Options options_;
  BackupRange scope_;
  std::uint64_t since_ = 0;
  // Set while the next segment does not continue an earlier one; see BackupManifest.
  std::optional<std::uint64_t> previous_end_;
  Marks marks_;       // As of `since_`.
  std::mutex mutex_;  // For what the jobs of a segment fill.
};

}  // namespace rutile::backup
