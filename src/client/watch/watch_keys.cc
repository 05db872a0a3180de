#include "client/watch/watch_keys.h"

#include "client/routing/key_codec.h"
#include "codec/api_version.h"
#include "codec/memcomparable.h"

namespace rutile::client {

WatchKeys::WatchKeys(const WatchOptions& options, const TxnClientOptions& cluster)
    : are_boundaries_memcomparable_(!options.is_raw || cluster.api == codec::ApiVersion::kV2),
      range_(options.range) {
  if (cluster.api == codec::ApiVersion::kV1) return;
  const codec::KeyMode mode =
      options.is_raw ? codec::KeyMode::kRaw : codec::KeyMode::kTransactional;
  if (options.spans_keyspaces) {
    range_ = range_.Intersect({.lower = codec::ModeBegin(mode), .upper = codec::ModeEnd(mode)});
    return;
  }
  const KeyCodec keyspace(cluster.api, mode, cluster.keyspace);
  prefix_ = keyspace.EncodeKey("");
  range_ = {.lower = keyspace.EncodeKey(range_.lower),
            .upper = keyspace.EncodeEndKey(range_.upper)};
}

std::string WatchKeys::ToBoundary(const std::string& key) const {
  return key.empty() ? key : ToRegionKey(key);
}

std::string WatchKeys::ToRegionKey(const std::string& key) const {
  return are_boundaries_memcomparable_ ? codec::EncodeMemcomparable(key) : key;
}

KeyRange WatchKeys::KeysOf(const Route& route) const {
  if (!are_boundaries_memcomparable_) {
    return range_.Intersect({.lower = route.start_key, .upper = route.end_key});
  }
  // A boundary need not be a valid encoding, because it may have come from a raw key.
  return range_.Intersect({.lower = codec::MemcomparableLowerBound(route.start_key),
                           .upper = codec::MemcomparableLowerBound(route.end_key)});
}

void WatchKeys::Decode(Change* change) const {
  change->key.erase(0, prefix_.size());
  // An end without the prefix is the end of the keyspace.
  change->end_key.erase(0,
                        change->end_key.starts_with(prefix_) ? prefix_.size() : std::string::npos);
}

}  // namespace rutile::client
