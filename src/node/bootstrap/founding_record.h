#pragma once

#include <optional>
#include <string>

#include "base/ids.h"
#include "base/status.h"
#include "env/env.h"
#include "node/bootstrap/founder.h"

namespace rutile::node {

// The contents of the file FOUNDING, which records how a data directory entered its cluster.
// Directories of earlier releases and of nodes that were started with --join have none.
struct FoundingRecord {
  ClusterId list = {};  // ClusterSpec::id of the --cluster list that it was first started with.
  StoreId store = {};   // Its store id in that list.
  std::string name = {};
  FounderVotes votes = {};
  // The outcome. It is saved before IDENTITY, and counts only once that file exists.
  ClusterId cluster = {};
  std::optional<Founding> founding = {};

  friend bool operator==(const FoundingRecord&, const FoundingRecord&) = default;
};

// Load and Save fail with the errors of CheckedFile.
Result<FoundingRecord> LoadFoundingRecord(FileSystem& files);
Status SaveFoundingRecord(FileSystem& files, const FoundingRecord& record);
// Succeeds if there is no such file.
Status RemoveFoundingRecord(FileSystem& files);

}  // namespace rutile::node
