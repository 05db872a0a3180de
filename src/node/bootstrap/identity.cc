#include "node/bootstrap/identity.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "codec/crc32c.h"
#include "codec/integers.h"
#include "node/bootstrap/checked_file.h"
#include "placement/cluster/cluster_version.h"
#include "wal/log_streams.h"

namespace rutile::node {
namespace {

constexpr const char* kFileName = "IDENTITY";
constexpr std::string_view kMagic = "rutile-data\n";

// Returns the oldest format that can represent `identity`.
std::uint32_t FormatOf(const Identity& identity) {
  if (identity.cluster_version != 0) return 4;
  if (identity.api != codec::ApiVersion::kV1) return 3;
  return identity.log_streams == 1 ? 1 : 2;
}

Status CheckClusterVersion(std::uint64_t version) {
  if (version <= placement::cluster_version::kNewest) return {};
  return Status(
      Code::kFailedPrecondition,
      fmt::format("the data directory belongs to a cluster of version {}, but this binary "
                  "supports only versions up to {}; run a newer binary",
                  version, placement::cluster_version::kNewest));
}

// What FindData() found in a data directory.
struct DataFound {
  std::string file = {};  // The path of one data file, or empty if there is none.
  std::size_t log_streams = 1;
};

// Returns an empty string if the directory is empty or missing. It ignores lost+found, which a
// freshly formatted volume already has.
Result<std::string> FirstFile(FileSystem& files, const std::string& directory) {
  const Result<std::vector<std::string>> names = files.List(directory);
  if (names.status().code() == Code::kNotFound) return std::string();
  RUTILE_RETURN_IF_ERROR(names.status());
  const auto first = std::ranges::find_if(
      names.value(), [](const std::string& name) { return name != "lost+found"; });
  return first == names.value().end() ? std::string() : directory + "/" + *first;
}

Result<DataFound> FindData(FileSystem& files) {
  constexpr std::size_t kMaxStreams = 64;  // This is more than a node may have.
  DataFound found;
  for (const char* directory : {"kv", "snapshot"}) {
    RUTILE_ASSIGN_OR_RETURN(std::string file, FirstFile(files, directory));
    if (!file.empty()) found.file = std::move(file);
  }
  for (std::size_t i = 0; i < kMaxStreams; ++i) {
    RUTILE_ASSIGN_OR_RETURN(std::string file,
                            FirstFile(files, wal::StreamDirectory(wal::Options().directory, i)));
    if (file.empty()) continue;
    found = {.file = std::move(file), .log_streams = i + 1};
  }
  return found;
}

// Returns the identity for a directory that is used for the first time.
Result<Identity> NewIdentity(const ClusterSpec& spec, const std::string& name) {
  const placement::Member* member = spec.Find(name);
  if (member == nullptr) {
    return Status(Code::kInvalidArgument,
                  "--name " + name + ": --cluster has no node of that name");
  }
  return Identity{
      .cluster = spec.id, .store = member->store, .name = name, .log_streams = 1, .api = spec.api};
}

}  // namespace

Result<Identity> LoadIdentity(FileSystem& files) {
  RUTILE_ASSIGN_OR_RETURN(const std::string bytes, files.ReadAll(kFileName));
  const auto damaged = [](const std::string& what) {
    return Status(Code::kCorruption, std::string(kFileName) + ": " + what +
                                         "; restore the file from a backup of this directory, or "
                                         "recreate it with `rutile serve --restore-identity`");
  };
  if (!std::string_view(bytes).starts_with(kMagic) || bytes.size() < kMagic.size() + 8) {
    return damaged("this is not an identity file");
  }
  codec::Reader reader(std::string_view(bytes).substr(kMagic.size()));
  const std::uint32_t checksum = reader.Fixed32();
  if (codec::Crc32c(reader.rest()) != checksum) return damaged("checksum mismatch");
  const std::uint32_t format = reader.Fixed32();
  if (format > kDataFormat) {
    return Status(Code::kFailedPrecondition,
                  fmt::format("the data directory has format {}, this version knows formats up to "
                              "{}; start the version that wrote it, or a newer one",
                              format, kDataFormat));
  }
  Identity identity;
  identity.cluster = ClusterId(reader.Fixed64());
  identity.store = StoreId(reader.Fixed64());
  identity.name = reader.Bytes();
  if (format > 1) identity.log_streams = reader.Varint();
  const std::uint8_t api = format > 2 ? reader.Fixed8() : 1;
  if (format > 3) identity.cluster_version = reader.Varint();
  RUTILE_RETURN_IF_ERROR(CheckClusterVersion(identity.cluster_version));
  if (!reader.Done()) return damaged("wrong length");
  if (api < 1 || api > 2) return damaged("invalid API version");
  identity.api = static_cast<codec::ApiVersion>(api);
  if (identity.log_streams == 0) return damaged("the number of WAL streams is zero");
  return identity;
}

bool HasIdentityFile(FileSystem& files, const std::string& directory) {
  const Result<std::string> bytes = files.ReadAll(directory + "/" + kFileName);
  return bytes.ok() && bytes.value().starts_with(kMagic);
}

Status SaveIdentity(FileSystem& files, const Identity& identity) {
  std::string body;
  const std::uint32_t format = FormatOf(identity);
  codec::PutFixed64(&body, identity.cluster.value());
  codec::PutFixed64(&body, identity.store.value());
  codec::PutBytes(&body, identity.name);
  if (format > 1) codec::PutVarint(&body, identity.log_streams);
  if (format > 2) codec::PutFixed8(&body, static_cast<std::uint8_t>(identity.api));
  if (format > 3) codec::PutVarint(&body, identity.cluster_version);
  return CheckedFile{.name = kFileName, .magic = kMagic, .format = format}.Save(files, body);
}

Status CheckIsSupported(FileSystem& files) {
  if (!files.ReadAll(kFileName).ok()) return {};  // A lack of permission has the same code.
  const Status status = LoadIdentity(files).status();
  return status.code() == Code::kFailedPrecondition ? status : Status();
}

Status RecordClusterVersion(FileSystem& files, std::uint64_t version, Identity* identity) {
  RUTILE_RETURN_IF_ERROR(CheckClusterVersion(version));
  if (version < placement::cluster_version::kVersionGuard) return {};
  if (version <= identity->cluster_version) return {};
  Identity raised = *identity;
  raised.cluster_version = version;
  RUTILE_RETURN_IF_ERROR(SaveIdentity(files, raised));
  *identity = std::move(raised);
  return {};
}

Status CheckIsEmpty(FileSystem& files) {
  // A node writes no data before its identity is durable, so any data here once had an identity.
  RUTILE_ASSIGN_OR_RETURN(const DataFound data, FindData(files));
  if (data.file.empty()) return {};
  return Status(Code::kFailedPrecondition,
                "the data directory holds data (" + data.file + ") but has lost its file " +
                    kFileName +
                    ", which names the node that owns the data; restore the file from a backup of "
                    "this directory, or recreate it with `rutile serve --restore-identity`; a new "
                    "node needs an empty --data");
}

Result<Identity> EstablishIdentity(FileSystem& files, const ClusterSpec& spec,
                                   const std::string& name) {
  RUTILE_ASSIGN_OR_RETURN(const Identity wanted, NewIdentity(spec, name));
  Result<Identity> found = LoadIdentity(files);
  if (!found.ok()) {
    if (found.status().code() != Code::kNotFound) return found.status();
    RUTILE_RETURN_IF_ERROR(CheckIsEmpty(files));
    RUTILE_RETURN_IF_ERROR(SaveIdentity(files, wanted));
    return wanted;
  }
  const Identity& identity = found.value();
  if (identity.name != name || identity.store != wanted.store) {
    return Status(
        Code::kFailedPrecondition,
        "the data directory belongs to node " + identity.name + " (store " +
            ToString(identity.store) + "), this is " + name + " (store " + ToString(wanted.store) +
            "); set --data to this node's directory" +
            (identity.name == name ? ". If this directory was first started alone or with another "
                                     "--cluster list, it holds another cluster (" +
                                         ToString(identity.cluster) +
                                         "): move it aside, and the node joins with an empty one"
                                   : ""));
  }
  if (identity.api != spec.api) {
    const std::string held(ToString(identity.api));
    return Status(Code::kFailedPrecondition,
                  "the data directory holds keys of API version " + held + ", --api-version is " +
                      std::string(ToString(spec.api)) + "; start it with --api-version " + held +
                      ", or give another --data for a new cluster");
  }
  // The cluster id of a single node is not derived from its options, so the saved id is accepted.
  const bool is_same_cluster = identity.cluster == spec.id || identity.cluster == spec.legacy_id;
  if (spec.members.size() > 1 && !is_same_cluster) {
    return Status(Code::kFailedPrecondition,
                  "the data directory belongs to cluster " + ToString(identity.cluster) +
                      ", --cluster describes cluster " + ToString(spec.id) +
                      "; use the --cluster list and token that the cluster was created with, or "
                      "another --data");
  }
  return identity;
}

Status CheckOwner(const Identity& identity, const ClusterSpec& spec, PeerId replica) {
  for (const store::Region& region : spec.InitialRegions()) {
    const store::Peer* owner = region.FindPeer(replica);
    if (owner == nullptr || owner->store == identity.store) continue;
    const auto member = std::ranges::find(spec.members, owner->store, &placement::Member::store);
    return Status(Code::kFailedPrecondition,
                  "the data directory has the log of node " + member->name + ", and an " +
                      kFileName + " of node " + identity.name +
                      "; set --data to this node's directory, or remove " + kFileName +
                      " and restore that of " + member->name +
                      " (`rutile serve --restore-identity`)");
  }
  return {};
}

Result<Identity> RestoreIdentity(FileSystem& files, const ClusterSpec& spec,
                                 const std::string& name) {
  RUTILE_ASSIGN_OR_RETURN(Identity identity, NewIdentity(spec, name));
  const Result<Identity> present = LoadIdentity(files);
  if (present.ok()) {
    return Status(Code::kFailedPrecondition,
                  std::string(kFileName) + " is intact and belongs to node " +
                      present.value().name + "; start the node without --restore-identity");
  }
  const Code code = present.status().code();
  if (code != Code::kNotFound && code != Code::kCorruption) return present.status();
  RUTILE_ASSIGN_OR_RETURN(const DataFound data, FindData(files));
  if (data.file.empty()) {
    return Status(Code::kFailedPrecondition,
                  "the data directory holds no data; start a new node without --restore-identity");
  }
  identity.log_streams = data.log_streams;
  RUTILE_RETURN_IF_ERROR(SaveIdentity(files, identity));
  return identity;
}

}  // namespace rutile::node
