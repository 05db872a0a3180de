#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>

#include "client/raw/raw_format.h"
#include "transfer/copy/cluster_side.h"

namespace rutile::copy {

using client::RawFormat;

// The raw keys of a cluster. They have no snapshot, so each page shows the time at which it is
// read. Thread-safe.
class RawSide final : public ClusterSide {
 public:
  // Unless `reads_ttls` is set, all keys appear to have no TTL.
  static Result<std::unique_ptr<RawSide>> Open(Connection connection, const SideOptions& options,
                                               bool reads_ttls);
  RawSide(Connection connection, RawFormat format)
      : ClusterSide(std::move(connection), codec::KeyMode::kRaw), format_(format) {}

  Result<Page> Read(const KeyRange& range, client::PageSize* size) override;
  Result<Values> Get(std::vector<std::string> keys) override;
  Status Apply(const Changes& changes) override;
  std::string ChecksumPrefix() const override { return key_codec().EncodeKey(""); }
  bool has_ttls() const { return format_.has_ttls; }

 private:
  Result<KvPairs> ScanRegion(const KeyRange& range, std::uint32_t limit, bool keys_only,
                             RegionPart* part) override;
  Result<Checksum> ChecksumRegion(const KeyRange& range, RegionPart* part) override;
  Result<bool> IsOwnKey(const std::string& key) override;
  // Returns whether TiKV has a lock or a write record for a transactional key.
  Result<bool> HasTxnRecords(const std::string& key);
  // Reads the TTLs of `pairs` concurrently. Sets `is_gone` for those that no longer exist.
  Status ReadTtls(std::span<Pair> pairs, std::span<char> is_gone);
  // Sends `items`, which are pairs or keys, in as few requests as regions and size limits allow.
  template <class Request, class Response, class Item>
  Status WriteBatches(const char* method, std::span<const Item> items);

  const RawFormat format_;
  const Clock& clock_ = cluster();
};

}  // namespace rutile::copy
