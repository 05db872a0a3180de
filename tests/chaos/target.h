#pragma once

#include <memory>
#include <optional>
#include <string>

#include "proto/kvrpcpb.pb.h"
#include "proto/metapb.pb.h"
#include "transport/channel.h"

namespace rutile {

// Describes how to talk to the cluster under test: with or without TLS, a token and a keyspace. It
// reads the environment variables that tests/cluster/features.py sets. Thread-safe.
class Target {
 public:
  Target();

  std::unique_ptr<transport::Channel> Connect(const std::string& node) const;
  // Fills in the API version of a request.
  void SetApiVersion(kvrpcpb::Context* context) const;

  // All raw keys lie in [first_key(), end_key()). An empty end is unbounded.
  const std::string& first_key() const { return first_key_; }
  const std::string& end_key() const { return end_key_; }

  // Asks placement for the region of `key`. Returns nullopt if the call fails.
  std::optional<metapb::Region> FindRegion(transport::Channel& channel,
                                           const std::string& key) const;
  // Returns the key at which `region` ends, or an empty string if it is the last region.
  std::string EndOf(const metapb::Region& region) const;

 private:
  bool has_keyspaces() const { return !first_key_.empty(); }

  transport::ChannelOptions options_;
  std::string first_key_;
  std::string end_key_;
};

}  // namespace rutile
