#pragma once

#include <map>
#include <string>
#include <vector>

#include "base/status.h"
#include "base/time.h"
#include "env/env.h"
#include "kv/ingest/hold_message.h"
#include "kv/ingest/import_sst_writer.h"

namespace rutile::kv {

// Keeps a store's SSTs from the time they are written until they are ingested or expire.
//
// An import is either staged or held, and the names of its files say which. No log entry can refer
// to a staged import, so it may be removed at any time. A held import belongs to one ingestion, and
// so to at most one entry. Its files are durable, and apply finds and removes them by their names,
// without this class. They are removed here only when the owner knows that the entry will not need
// them.
//
// Its methods block. Not thread-safe.
class StagingArea {
 public:
  // `ttl` is how long a staged import is kept, and how long a hold lasts unless it is renewed.
  // `files` and `clock` outlive the object.
  StagingArea(FileSystem& files, const Clock& clock, Duration ttl)
      : files_(files), clock_(clock), ttl_(ttl) {}

  // Removes the staged files of an earlier process, and adopts its holds. Call it before any SST is
  // written.
  Status Recover();

  // Stages an import in place of any other with the same id.
  void Add(const std::string& id, StagedSsts ssts);
  // Removes the staged import with this id, if there is one.
  void Remove(const std::string& id);
  // Returns null if no import with this id is staged.
  const StagedSsts* Find(const std::string& id) const;

  // Makes `ingestion` hold all of `imports` durably, or none. If it already holds them, the hold is
  // renewed. Returns kNotFound if one is not staged with that digest.
  Status Hold(const IngestionId& ingestion, const std::vector<ImportRef>& imports);
  bool IsHolding(const IngestionId& ingestion) const { return holds_.contains(ingestion); }
  // Ends a hold whose entry will never take effect. Its imports are staged again.
  void Release(const IngestionId& ingestion);

  // Removes expired staged imports, and forgets the holds that apply has consumed. Returns the
  // holds that have expired.
  std::vector<IngestionId> Sweep();
  // Removes the files of a hold, unless it was renewed less than the TTL before `as_of`.
  void RemoveIfExpired(const IngestionId& ingestion, Instant as_of);

  bool empty() const { return staged_.empty() && holds_.empty(); }

 private:
  struct Staged {
    StagedSsts ssts = {};
    Instant expires = {};
  };
  struct HeldImport {
    std::string id = {};
    StagedSsts ssts = {};  // Its stem is the one that it had while it was staged.
  };
  struct Held {
    // It is empty if an earlier process placed the hold, which may then be incomplete.
    std::vector<HeldImport> imports = {};
    std::vector<std::string> paths = {};
    Instant expires = {};
  };

  // Renames the files of an import. If that fails, it removes them.
  Status Rename(const ImportContents& contents, const std::string& from, const std::string& to);
  void RemoveImport(const ImportContents& contents, const std::string& stem);
  void RemoveFiles(const std::vector<std::string>& paths);

  FileSystem& files_;
  const Clock& clock_;
  const Duration ttl_;
  std::map<std::string, Staged> staged_;  // By the id that the client chose.
  std::map<IngestionId, Held> holds_;
};

}  // namespace rutile::kv
