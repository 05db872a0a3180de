#include "transfer/backup/selection.h"

#include <algorithm>

#include "client/routing/key_codec.h"
#include "transfer/backup/cluster_calls.h"
#include "transfer/repository/ranges.h"

namespace rutile::backup {

BackupRange AllKeys(codec::ApiVersion api, bool is_raw) {
  if (api == codec::ApiVersion::kV1) return RangeOf(is_raw, {});
  const auto mode = is_raw ? codec::KeyMode::kRaw : codec::KeyMode::kTransactional;
  return RangeOf(is_raw, {codec::ModeBegin(mode), codec::ModeEnd(mode)});
}

Result<std::vector<BackupRange>> RangesOf(job::Cluster& cluster, const KeySelection& selection) {
  const std::string& name = selection.keyspace;
  RUTILE_ASSIGN_OR_RETURN(const std::vector<BackupKeyspace> keyspaces, ListKeyspaces(cluster));
  const auto keyspace = std::ranges::find(keyspaces, name, &BackupKeyspace::name);
  if (!name.empty() && keyspace == keyspaces.end()) {
    return Status(Code::kInvalidArgument,
                  "--keyspace " + name + ": no such keyspace in the cluster");
  }
  const bool spans_keyspaces = name.empty() && cluster.api() == codec::ApiVersion::kV2;
  if (spans_keyspaces && selection.range != KeyRange()) {
    return Status(Code::kInvalidArgument,
                  "with API version v2, a prefix or range needs --keyspace");
  }
  std::vector<BackupRange> ranges;
  for (const bool is_raw : {true, false}) {
    if (!(is_raw ? selection.has_raw : selection.has_transactional)) continue;
    const client::KeyCodec keys(cluster.api(),
                                is_raw ? codec::KeyMode::kRaw : codec::KeyMode::kTransactional,
                                name.empty() ? 0 : keyspace->id());
    ranges.push_back(spans_keyspaces ? AllKeys(cluster.api(), is_raw)
                                     : RangeOf(is_raw, {keys.EncodeKey(selection.range.lower),
                                                        keys.EncodeEndKey(selection.range.upper)}));
  }
  return ranges;
}

}  // namespace rutile::backup
