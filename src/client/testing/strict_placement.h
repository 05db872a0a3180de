#pragma once

#include <gtest/gtest.h>

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "base/status.h"
#include "client/channel.h"
#include "proto/pdpb.pb.h"

namespace rutile::client {

// Enforces what PD requires of every request, with PD's error messages: it must carry the cluster
// ID and go to the leader. Only GetMembers is exempt. Not thread-safe.
class StrictPlacement {
 public:
  static constexpr std::uint64_t kCluster = 7001;

  std::vector<std::string> members = {"s1"};
  std::string leader = "s1";                // Empty means that there is no leader.
  std::set<std::string> unresponsive = {};  // These members accept calls and never respond.
  std::set<std::string> cut_off = {};       // These members know no leader, but serve all calls.
  std::vector<std::string> received = {};   // A log of calls, as in "GetMembers s1".
  std::vector<Channel::Callback> unanswered = {};

  // Returns true if it has handled, rejected or swallowed the call to `address`. Otherwise the
  // caller must serve it.
  bool Intercept(const std::string& address, const std::string& method, const std::string& bytes,
                 const Channel::Callback& done) {
    const std::string name = method.substr(method.rfind('/') + 1);
    received.push_back(name + " " + address);
    if (unresponsive.contains(address)) {
      unanswered.push_back(done);
      return true;
    }
    if (name == "GetMembers") {
      pdpb::GetMembersResponse response = Members();
      if (cut_off.contains(address)) response.clear_leader();
      done({}, response.SerializeAsString());
      return true;
    }
    if (address != leader && !cut_off.contains(address)) {
      done(Status(Code::kUnavailable, "not leader"), {});
      return true;
    }
    // All requests have their header in the same field, so any request type can parse it.
    pdpb::GetMembersRequest any;
    EXPECT_TRUE(any.ParseFromString(bytes)) << method;
    if (any.header().cluster_id() == kCluster) return false;
    done(Status(
             Code::kFailedPrecondition, Reason::kOtherCluster,
             "mismatch cluster id, need 7001 but got " + std::to_string(any.header().cluster_id())),
         {});
    return true;
  }

  pdpb::GetMembersResponse Members() const {
    pdpb::GetMembersResponse response;
    response.mutable_header()->set_cluster_id(kCluster);
    for (const std::string& member : members) {
      response.add_members()->add_client_urls("http://" + member);
      if (member == leader) *response.mutable_leader() = *response.members().rbegin();
    }
    return response;
  }
};

}  // namespace rutile::client
