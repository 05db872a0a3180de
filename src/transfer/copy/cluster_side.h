#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/client.h"
#include "client/routing/key_codec.h"
#include "job/cluster.h"
#include "proto/kvrpcpb.pb.h"
#include "transfer/copy/side.h"

namespace rutile::copy {

struct SideOptions {
  client::ClientOptions client = {};
  std::string keyspace = {};  // The name of a keyspace. It is empty for API V1.
  std::string flag = {};      // The flag that names this side, for error messages.
};

// The keys of a real cluster. It may be TiKV with PD, so this uses only their protocol, and clips
// every range to one region, as TiKV requires. The subclasses supply the calls for raw and for
// transactional keys. Thread-safe.
class ClusterSide : public Side {
 public:
  // A connection to a cluster, and the id of the selected keyspace.
  struct Connection {
    std::unique_ptr<backup::Cluster> cluster = {};
    std::uint32_t keyspace = 0;
  };
  static Result<Connection> Connect(const SideOptions& options);

  Result<Page> Read(const KeyRange& range, client::PageSize* size) override;
  Result<std::optional<std::string>> FirstKey(const KeyRange& range) override;
  // Has the stores compute the checksum of `range`. Returns nullopt if they do not offer that call,
  // or not to this user.
  Result<std::optional<Checksum>> ComputeChecksum(const KeyRange& range);
  // Returns the bytes before each key that the CRC covers. If they differ between two sides, only
  // the numbers of pairs and bytes are comparable.
  virtual std::string ChecksumPrefix() const = 0;
  // Divides `range` at region boundaries, into at most 1,025 ranges.
  Result<std::vector<KeyRange>> DivideAtRegions(const KeyRange& range);

  backup::Cluster& cluster() const { return *cluster_; }
  bool is_raw() const { return is_raw_; }
  std::uint32_t keyspace() const { return keyspace_; }
  // Identifies the cluster and the keyspace.
  std::string Name() const;

 protected:
  using KvPairs = google::protobuf::RepeatedPtrField<kvrpcpb::KvPair>;
  // The part of a range that lies in its first region.
  struct RegionPart {
    KeyRange encoded = {};                 // The bounds as requests carry them.
    std::optional<std::string> next = {};  // The user key at which the rest of the range starts.
  };

  ClusterSide(Connection connection, codec::KeyMode mode);

  // These two work on the first region of `range`, and store the part that they covered in `part`.
  virtual Result<KvPairs> ScanRegion(const KeyRange& range, std::uint32_t limit, bool keys_only,
                                     RegionPart* part) = 0;
  virtual Result<Checksum> ChecksumRegion(const KeyRange& range, RegionPart* part) = 0;
  // Returns whether a pair that a scan returned belongs to this side.
  virtual Result<bool> IsOwnKey(const std::string& /*key*/) { return true; }

  // Sends `request` to the first region of `range`. `set_bounds(encoded, &request)` is called
  // before each attempt.
  template <class Response, class Request, class SetBounds>
  Result<Response> SendToFirstRegion(const char* method, const KeyRange& range, Request request,
                                     RegionPart* part, SetBounds set_bounds);
  // Encodes a user key in the format of region boundaries.
  std::string RegionKeyOf(const std::string& key) const;
  const client::KeyCodec& key_codec() const { return key_codec_; }

 private:
  Result<Page> Scan(const KeyRange& range, std::uint32_t limit, bool keys_only);
  RegionPart Clip(const KeyRange& range, const client::Route& route) const;

  const std::unique_ptr<backup::Cluster> cluster_;
  const std::uint32_t keyspace_;
  const bool is_raw_;
  const client::KeyCodec key_codec_;
};

template <class Response, class Request, class SetBounds>
Result<Response> ClusterSide::SendToFirstRegion(const char* method, const KeyRange& range,
                                                Request request, RegionPart* part,
                                                SetBounds set_bounds) {
  // A copy reads each pair once, so it should not evict what the cluster's users need.
  request.mutable_context()->set_not_fill_cache(true);
  return cluster_->SendToRegion<Response>({.method = method, .key = RegionKeyOf(range.lower)},
                                          std::move(request),
                                          [&](const client::Route& route, Request* attempt) {
                                            *part = Clip(range, route);
                                            set_bounds(part->encoded, attempt);
                                          });
}

}  // namespace rutile::copy
