#include "server/storage/foreign_data.h"

#include <fmt/core.h>
#include <fnmatch.h>

#include <algorithm>
#include <array>
#include <optional>
#include <utility>
#include <vector>

#include "base/printable.h"
#include "node/bootstrap/identity.h"

namespace rutile::server {
namespace {

// A directory belongs to `owner` if its subdirectory `parent` has a name that matches `pattern`.
struct ForeignSign {
  const char* owner;
  const char* parent;
  const char* pattern;
  bool is_of_tikv_cluster = false;
};

// The more specific signs come first, because TiKV and PD contain RocksDB, LevelDB and etcd.
constexpr auto kForeignSigns = std::to_array<ForeignSign>({
    {"TiKV", ".", "last_tikv.toml", true},
    {"TiKV", ".", "space_placeholder_file", true},
    {"TiKV", ".", "*.raftlog", true},
    {"TiKV", "raft-engine", "*.raftlog", true},
    {"TiKV", "raft", "CURRENT", true},
    {"TiKV", "tablets", "*_*", true},
    {"PD", "region-meta", "*", true},
    {"PD", "hot-region", "*", true},
    {"PD", ".", "dashboard.sqlite.db", true},
    {"etcd or PD", "member/wal", "*", true},
    {"etcd or PD", "member/snap", "*", true},
    {"etcd or PD", "wal", "*-*.wal", true},
    {"etcd or PD", ".", "0*-0*.wal", true},
    {"TiKV", "db", "CURRENT", true},
    {"TiKV", "db", "*.sst", true},
    {"RocksDB or LevelDB", ".", "MANIFEST-[0-9]*", true},
    {"Badger", ".", "*.vlog"},
    {"Consul, Nomad or Vault", "raft", "raft.db"},
    {"FoundationDB", ".", "*.fdq"},
    {"MongoDB", ".", "WiredTiger*"},
    {"MySQL or MariaDB", ".", "ibdata1"},
    {"PostgreSQL", ".", "PG_VERSION"},
    {"Prometheus", ".", "chunks_head"},
    {"Redis", ".", "dump.rdb"},
    {"Redis", ".", "appendonly*"},
});
// A home directory may have any number.
constexpr std::size_t kMaxExaminedSubdirectories = 256;

std::string PathIn(const std::string& directory, const std::string& name) {
  return directory == "." ? name : name == "." ? directory : directory + "/" + name;
}

// What cannot be listed counts as empty. The node's own writes report a lack of permission.
std::vector<std::string> NamesIn(FileSystem& files, const std::string& directory) {
  Result<std::vector<std::string>> names = files.List(directory);
  return names.ok() ? std::move(names).value() : std::vector<std::string>();
}

// A directory whose IDENTITY is lost or damaged still has one of the other files.
bool BelongsToANode(FileSystem& files, const std::string& directory) {
  const auto has = [&](const char* name) { return files.Exists(PathIn(directory, name)); };
  return node::HasIdentityFile(files, directory) || has("FOUNDING") || has("RUNS") || has("NODES");
}

struct ForeignFile {
  const ForeignSign* sign;
  std::string path;
};

std::optional<ForeignFile> FindForeignFile(FileSystem& files, const std::string& directory) {
  const std::vector<std::string> top = NamesIn(files, directory);
  for (const ForeignSign& sign : kForeignSigns) {
    const std::string parent = PathIn(directory, sign.parent);
    for (const std::string& name : parent == directory ? top : NamesIn(files, parent)) {
      if (::fnmatch(sign.pattern, name.c_str(), 0) == 0) return {{&sign, PathIn(parent, name)}};
    }
  }
  return std::nullopt;
}

}  // namespace

Status CheckNoForeignData(FileSystem& files, const std::string& path) {
  if (BelongsToANode(files, ".")) return {};
  std::optional<ForeignFile> found = FindForeignFile(files, ".");
  std::vector<std::string> names = NamesIn(files, ".");
  names.resize(std::min(names.size(), kMaxExaminedSubdirectories));
  for (const std::string& name : names) {
    // node::CheckIsEmpty() judges an engine that has lost all of the node's other files.
    const bool is_exempt = name.starts_with("kv") || name == "lost+found";
    if (!found && !is_exempt && !BelongsToANode(files, name)) found = FindForeignFile(files, name);
  }
  if (!found) return {};
  return {
      Code::kFailedPrecondition,
      fmt::format("the data directory {} has the files of {} ({}), which Rutile cannot open; "
                  "nothing was changed. Set --data to an empty directory, which may be a new "
                  "one inside it{}",
                  Printable(path), found->sign->owner, Printable(found->path),
                  found->sign->is_of_tikv_cluster
                      ? ". To migrate the keys of a TiKV cluster, start both clusters and run "
                        "`rutile migrate start --from PD_ADDRESS --to RUTILE_ADDRESS --keys txn`"
                        " (or raw); for TiDB, use BR"
                      : "")};
}

}  // namespace rutile::server
