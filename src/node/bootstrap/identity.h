#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "base/ids.h"
#include "base/status.h"
#include "codec/api_version.h"
#include "env/env.h"
#include "node/bootstrap/cluster_spec.h"

namespace rutile::node {

// The contents of the file IDENTITY, which says which node a data directory belongs to. It is
// written when the directory is first used and checked at every start, so that a node never runs on
// another node's data or on a format that it does not know.
struct Identity {
  ClusterId cluster = {};
  StoreId store = {};
  std::string name = {};
  std::size_t log_streams = 1;  // The number of streams in the node's WAL.
  codec::ApiVersion api = codec::ApiVersion::kV1;
  // The highest cluster version that the node has seen, or zero if that is below kVersionGuard.
  std::uint64_t cluster_version = 0;

  friend bool operator==(const Identity&, const Identity&) = default;
};

// The newest data directory format that this version supports. A directory with one WAL stream has
// format 1, which earlier versions can still open. One with several streams has format 2, and one
// with API V2 keys has format 3. One that records a cluster version has format 4.
inline constexpr std::uint32_t kDataFormat = 4;

// Reads the directory's identity. Fails with kNotFound if the directory is not in use yet, and
// with kFailedPrecondition if it needs a newer binary.
Result<Identity> LoadIdentity(FileSystem& files);
// Returns whether `directory` has a node's IDENTITY, even a damaged one. RocksDB uses that name
// too.
bool HasIdentityFile(FileSystem& files, const std::string& directory);
// Writes the directory's identity atomically and durably.
Status SaveIdentity(FileSystem& files, const Identity& identity);
// Fails only if the directory needs a newer binary. Call it before anything there is changed.
Status CheckIsSupported(FileSystem& files);
// Raises the cluster version in `identity` and in its file, so that older binaries refuse the
// directory. Fails with kFailedPrecondition if this binary does not support `version` itself.
Status RecordClusterVersion(FileSystem& files, std::uint64_t version, Identity* identity);

// Returns the identity of node `name` in `spec`. That is the saved identity if there is one and it
// matches, or a newly saved one if the directory holds no data. Otherwise this fails with
// kFailedPrecondition, and the message names the mismatch and the remedy.
Result<Identity> EstablishIdentity(FileSystem& files, const ClusterSpec& spec,
                                   const std::string& name);

// Fails unless the directory holds no data, so that a new node can use it.
Status CheckIsEmpty(FileSystem& files);

// Fails if the WAL belongs to a different node than `identity` names. `replica` is a peer found in
// the WAL. Only the cluster's initial peers can be checked, because `spec` fixes their stores.
Status CheckOwner(const Identity& identity, const ClusterSpec& spec, PeerId replica);

// Rewrites a lost or corrupt IDENTITY as that of node `name` in `spec`. Only the operator can know
// that the data is really that node's. Fails with kFailedPrecondition if the identity is intact or
// the directory holds no data.
Result<Identity> RestoreIdentity(FileSystem& files, const ClusterSpec& spec,
                                 const std::string& name);

}  // namespace rutile::node
