#include "server/bootstrap/identify_client.h"

#include <future>

#include "codec/crc64.h"
#include "node/status/status_codec.h"
#include "store/admin/split.h"
#include "store/region/region.h"

namespace rutile::server {
namespace {

constexpr Duration kIdentifyTimeout = Seconds(2);

Result<IdentifyResponse> DecodeIdentifyResponse(const std::string& bytes) {
  IdentifyResponse response;
  if (response.ParseFromString(bytes)) return response;
  return Status(Code::kInternal, "the response cannot be decoded");
}

Result<IdentifyResponse> IdentifyByStatus(const std::string& bytes, std::uint64_t asker) {
  StatusResponse response;
  const std::optional<node::NodeStatus> status =
      node::ParseNodeStatus(response.ParseFromString(bytes) ? response.json() : "");
  if (!status || status->cluster.IsZero()) {
    return Status(Code::kInternal, "the response is not a node's status");
  }
  IdentifyResponse out;
  out.set_cluster_id(status->cluster.value());
  out.set_store_id(status->store.value());
  out.set_name(status->name);
  out.set_has_leader(status->placement_leader.has_value());
  for (const node::ListedMember& member : status->members) {
    KnownNode* node = out.add_nodes();
    node->set_store_id(member.store.value());
    node->set_name(member.name);
    node->set_address(member.address);
    if (node->store_id() != asker || !member.silent_seconds) continue;
    out.set_silent_ms(static_cast<std::uint64_t>(*member.silent_seconds * 1000));
  }
  for (const node::ListedReplica& replica : status->replicas) {
    if (replica.region != store::kPlacementRegion) continue;
    out.set_is_unused(replica.term == store::kInitialLogId.term && !replica.members.empty());
  }
  return out;
}

}  // namespace

void ToProto(const node::Founding& founding, FoundingDecree* out) {
  out->set_cluster_id(founding.cluster.value());
  for (const auto& [store, directory] : founding.directories) {
    FoundingDecree::Directory* listed = out->add_directories();
    listed->set_store_id(store.value());
    listed->set_id(directory);
  }
}

std::optional<node::Founding> FromProto(const FoundingDecree& decree) {
  if (decree.cluster_id() == 0) return std::nullopt;
  node::Founding founding{.cluster = ClusterId(decree.cluster_id())};
  for (const FoundingDecree::Directory& listed : decree.directories()) {
    founding.directories[StoreId(listed.store_id())] = listed.id();
  }
  return founding;
}

std::uint64_t TokenDigest(const std::string& token) { return codec::Crc64(token); }

std::map<std::string, Result<IdentifyResponse>> IdentifyClient::Ask(
    const std::set<std::string>& addresses, const IdentifyRequest& request) {
  std::map<std::string, Result<IdentifyResponse>> replies = AskOnce(addresses, request);
  std::set<std::string> earlier;
  for (const auto& [address, reply] : replies) {
    if (reply.status().code() != Code::kUnimplemented) continue;
    connections_[address].is_earlier_release = true;
    earlier.insert(address);
  }
  for (auto& [address, reply] : AskOnce(earlier, request)) replies.at(address) = std::move(reply);
  return replies;
}

std::map<std::string, Result<IdentifyResponse>> IdentifyClient::AskOnce(
    const std::set<std::string>& addresses, const IdentifyRequest& request) {
  StatusRequest brief_status;
  brief_status.set_brief(true);
  std::map<std::string, std::future<Result<std::string>>> calls;
  for (const std::string& address : addresses) {
    Connection& connection = connections_[address];
    if (connection.channel == nullptr) connection.channel = connect_(address);
    const auto promise = std::make_shared<std::promise<Result<std::string>>>();
    calls.emplace(address, promise->get_future());
    const bool by_status = connection.is_earlier_release;
    connection.channel->Call(
        by_status ? "/rutile.Node/Status" : kIdentifyMethod,
        by_status ? brief_status.SerializeAsString() : request.SerializeAsString(),
        kIdentifyTimeout, [promise](Status status, std::string response) {
          if (!status.ok()) return promise->set_value(std::move(status));
          promise->set_value(std::move(response));
        });
  }
  std::map<std::string, Result<IdentifyResponse>> replies;
  for (auto& [address, call] : calls) {
    const Result<std::string> bytes = call.get();
    if (!bytes.ok()) {
      connections_.erase(address);
      replies.emplace(address, bytes.status());
    } else if (connections_[address].is_earlier_release) {
      replies.emplace(address, IdentifyByStatus(bytes.value(), request.store_id()));
    } else {
      replies.emplace(address, DecodeIdentifyResponse(bytes.value()));
    }
  }
  return replies;
}

}  // namespace rutile::server
