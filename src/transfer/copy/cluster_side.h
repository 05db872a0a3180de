#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/routing/key_codec.h"
#include "job/cluster.h"
#include "job/work.h"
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
    std::shared_ptr<job::Cluster> cluster = {};
    std::optional<std::uint32_t> keyspace = {};  // Without one, keys include any keyspace prefix.
  };
  static Result<Connection> Connect(job::Process& process, const SideOptions& options);

  Result<Page> Read(const KeyRange& range, client::PageSize* size) override;
  Result<std::optional<std::string>> FirstKey(const KeyRange& range) override;
  Status Write(Changes changes) final;
  // Returns false if a write has failed recently, because it may still be applied.
  bool IsSettled() const { return cluster_->Now() >= settled_at_.load(); }
  // Returns whether a key with a TTL has been read or written here.
  bool has_seen_ttl() const { return has_seen_ttl_; }
  // Returns those of the sorted `keys` that exist, with their values. REQUIRES: there is no
  // keyspace.
  using Values = std::map<std::string, std::string>;
  virtual Result<Values> Get(std::vector<std::string> keys) = 0;
  // Makes `guard` decide before each request whether it may still write. Not thread-safe.
  void GuardWrites(std::function<Status()> guard) { write_guard_ = std::move(guard); }
  Status CheckMayWrite() const { return write_guard_ ? write_guard_() : Status(); }

  // Has the stores compute the checksum of `range`. Returns nullopt if they do not offer that call,
  // or not to this user.
  Result<std::optional<Checksum>> ComputeChecksum(const KeyRange& range);
  // The same for the union of `ranges`, which are read concurrently.
  Result<std::optional<Checksum>> ComputeChecksum(const std::vector<KeyRange>& ranges,
                                                  const job::WorkOptions& work);
  // Returns the bytes before each key that the CRC covers. If they differ between two sides, only
  // the numbers of pairs and bytes are comparable.
  virtual std::string ChecksumPrefix() const = 0;
  // Divides `range` at region boundaries, into at most 1,024 ranges.
  Result<std::vector<KeyRange>> DivideAtRegions(const KeyRange& range);

  job::Cluster& cluster() const { return *cluster_; }
  bool is_raw() const { return is_raw_; }
  std::uint32_t keyspace() const { return keyspace_; }
  const client::KeyCodec& key_codec() const { return key_codec_; }
  // Returns `range` as requests carry it.
  KeyRange Encode(const KeyRange& range) const {
    return {key_codec_.EncodeKey(range.lower), key_codec_.EncodeEndKey(range.upper)};
  }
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

  void NoteTtls(const std::vector<Pair>& pairs);
  virtual Status Apply(const Changes& changes) = 0;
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

 private:
  Result<Page> Scan(const KeyRange& range, std::uint32_t limit, bool keys_only);
  RegionPart Clip(const KeyRange& range, const client::Route& route) const;

  const std::shared_ptr<job::Cluster> cluster_;
  const std::uint32_t keyspace_;
  const bool is_raw_;
  const client::KeyCodec key_codec_;
  std::function<Status()> write_guard_;
  std::atomic<Instant> settled_at_ = Instant();
  std::atomic<bool> has_seen_ttl_ = false;
};

template <class Response, class Request, class SetBounds>
Result<Response> ClusterSide::SendToFirstRegion(const char* method, const KeyRange& range,
                                                Request request, RegionPart* part,
                                                SetBounds set_bounds) {
  // A copy reads each pair once, so it should not evict what the cluster's users need.
  request.mutable_context()->set_not_fill_cache(true);
  request.mutable_context()->set_priority(kvrpcpb::Low);
  return cluster_->SendToRegion<Response>({.method = method, .key = RegionKeyOf(range.lower)},
                                          std::move(request),
                                          [&](const client::Route& route, Request* attempt) {
                                            *part = Clip(range, route);
                                            set_bounds(part->encoded, attempt);
                                          });
}

}  // namespace rutile::copy
