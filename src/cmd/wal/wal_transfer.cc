#include <fmt/core.h>

#include <cstdio>
#include <nlohmann/json.hpp>
#include <string>

#include "cmd/commands.h"
#include "cmd/json_output.h"
#include "cmd/wal/wal_flags.h"
#include "env/posix/memory_limit.h"
#include "env/posix/read_file.h"
#include "wal/log_streams.h"
#include "wal/region_copy.h"

// Implements `rutile wal export` and `rutile wal import`, which copy one region's log to a file and
// back.
namespace rutile::cmd {
namespace {

using OrderedJson = nlohmann::ordered_json;

constexpr const char* kWarning =
    "WARNING: this overwrites a replica's durable Raft state. If the node's log has, or ever had, "
    "newer entries or a newer vote for this region than the file, the replica forgets writes that "
    "it acknowledged and may vote twice in one term: acknowledged writes can be lost, and two "
    "leaders can be elected. The import is safe only if the file holds the latest state that this "
    "replica (same region and peer) ever wrote. Back up the data directory first. If the region "
    "has a majority on other nodes, rebuild the replica from its peers instead (rutile region "
    "rebuild-peer).\n";

// Copies the region's log from the stream that contains it. Damage in any other stream is also an
// error, because that stream may have contained the region earlier.
Result<wal::RegionCopy> CopyRegionFromNode(const StoppedNode& node, RegionId region) {
  Result<wal::RegionCopy> found = Status(Code::kNotFound, "no log");
  for (const std::string& log : node.logs) {
    Result<wal::RegionCopy> copy = wal::CopyRegion(*node.files, log, region);
    if (!copy.ok() && copy.status().code() != Code::kNotFound) return copy;
    if (copy.ok() || !found.ok()) found = std::move(copy);
  }
  return found;
}

void PrintDone(const WalFlags& flags, const char* what, const wal::RegionCopy& copy,
               const std::string& file) {
  if (flags.json) {
    return PrintJson(OrderedJson{{"region", copy.region.value()},
                                 {"peer", copy.peer.value()},
                                 {"first", copy.slice.prev.index.value() + 1},
                                 {"last", copy.slice.last().index.value()},
                                 {"entries", copy.slice.entries.size()},
                                 {"file", file}});
  }
  std::printf("%s region %s of peer %s: (%s, %s], %zu entries: %s\n", what,
              ToString(copy.region).c_str(), ToString(copy.peer).c_str(),
              ToString(copy.slice.prev).c_str(), ToString(copy.slice.last()).c_str(),
              copy.slice.entries.size(), file.c_str());
}

}  // namespace

Result<int> WalExport(const WalFlags& flags) {
  const std::size_t slash = flags.out.rfind('/');
  const std::string name = slash == std::string::npos ? flags.out : flags.out.substr(slash + 1);
  posix::PosixFileSystem target(slash == std::string::npos ? "." : flags.out.substr(0, slash + 1));
  if (name.empty() || target.Exists(name)) {
    return Status(Code::kInvalidArgument,
                  "--out " + flags.out + ": the file already exists; choose a new file name");
  }
  RUTILE_ASSIGN_OR_RETURN(const StoppedNode node, StoppedNode::Open(flags));
  RUTILE_ASSIGN_OR_RETURN(const wal::RegionCopy copy,
                          CopyRegionFromNode(node, RegionId(flags.region)));
  RUTILE_RETURN_IF_ERROR(WriteFileAtomically(target, ".", name, wal::EncodeRegionCopy(copy)));
  PrintDone(flags, "exported", copy, flags.out);
  return kExitOk;
}

Result<int> WalImport(const WalFlags& flags) {
  std::fputs(kWarning, stderr);
  if (!flags.accept_data_loss && !flags.is_dry_run) {
    return Status(Code::kInvalidArgument,
                  "nothing was changed; to proceed despite the warning, pass --i-accept-data-loss");
  }
  // The import holds the file and its entries in memory.
  RUTILE_ASSIGN_OR_RETURN(const std::string bytes,
                          posix::ReadFile(flags.in, posix::MemoryLimit() / 4));
  const Result<wal::RegionCopy> read = wal::DecodeRegionCopy(bytes);
  if (!read.ok()) return Status(read.status()).WithContext("--in " + flags.in);
  const wal::RegionCopy& copy = read.value();
  if (flags.region != 0 && copy.region.value() != flags.region) {
    return Status(Code::kInvalidArgument,
                  fmt::format("--in {}: the file contains region {}, not region {}", flags.in,
                              ToString(copy.region), flags.region));
  }
  RUTILE_ASSIGN_OR_RETURN(const StoppedNode node,
                          StoppedNode::Open(flags, posix::PosixFileSystem::Access::kReadWrite));
  // Import into the stream where a node with the same number of streams expects the region.
  wal::Options options;
  options.directory = node.logs[wal::StreamIndexOf(copy.region, node.logs.size())];
  RUTILE_RETURN_IF_ERROR(flags.is_dry_run
                             ? wal::CheckImport(*node.files, options, copy, flags.replace)
                             : wal::ImportRegion(*node.files, options, copy, flags.replace));
  PrintDone(flags, flags.is_dry_run ? "dry run: would import" : "imported", copy, flags.in);
  return kExitOk;
}

}  // namespace rutile::cmd
