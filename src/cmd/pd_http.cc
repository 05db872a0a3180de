#include "cmd/pd_http.h"

#include <fmt/format.h>

#include <nlohmann/json.hpp>
#include <utility>

#include "base/json.h"
#include "client/routing/members_request.h"
#include "external_storage/cloud/http.h"
#include "node/status/status_codec.h"
#include "proto/pdpb.pb.h"
#include "proto/rutile/node.pb.h"

namespace rutile::cmd {

Status SelectUpgradedNode(ClientSession& session) {
  StatusRequest request;
  request.set_brief(true);
  for (std::size_t left = session.flags().EndpointList().size(); left > 0; --left) {
    const auto bytes = session.CallAny("/rutile.Node/Status", request, "is not a node", Seconds(1));
    // The HTTP request may need fewer rights.
    if (!bytes.ok()) return client::IsDenial(bytes.status()) ? Status() : bytes.status();
    StatusResponse response;
    if (response.ParseFromString(bytes.value())) {
      const std::optional<node::NodeStatus> status = node::ParseNodeStatus(response.json());
      if (status && status->health && status->health->survival) return {};
    }
    session.SkipLastAddress();
  }
  return Status(
      Code::kUnimplemented,
      "every endpoint that responds runs an earlier release; give an upgraded node as --endpoint");
}

Result<nlohmann::json> CallPdHttp(ClientSession& session, const std::string& method,
                                  const std::string& target, const std::string& body) {
  // This skips nodes that are down, frozen or of another cluster, and explains TLS errors.
  RUTILE_RETURN_IF_ERROR(
      session
          .CallAny("/pdpb.PD/GetMembers", client::OwnMembersRequest(), "is not a node", Seconds(1))
          .status());
  const ClientFlags& flags = session.flags();
  const std::string& address = session.last_address();
  external::HttpRequest request{.method = method,
                                .body = body,
                                .ca_file = flags.tls.ca,
                                .max_response_bytes = std::size_t{256} << 20,
                                .direct_timeout_ms = flags.timeout_ms,
                                .cert_file = flags.tls.cert,
                                .key_file = flags.tls.key};
  const std::string url = fmt::format("{}://{}{}{}", flags.tls.empty() ? "http" : "https", address,
                                      target.starts_with('/') ? "" : "/pd/api/v1/", target);
  RUTILE_ASSIGN_OR_RETURN(request.url, external::Url::Parse(url));
  if (!flags.token.empty()) request.headers["authorization"] = "Bearer " + flags.token;
  const Result<external::HttpResponse> response = SendHttp(request);
  if (!response.ok()) return response.status().WithContext(method + " " + url);
  const long status = response.value().status;
  auto json = ParseJson<nlohmann::json>(response.value().body);
  if (status == 200 && !json.is_discarded()) return Result<nlohmann::json>(std::move(json));
  const std::string reason =
      json.is_string()
          ? json.get<std::string>()
          : fmt::format("{} {}: unexpected response with status {}", method, url, status);
  if (status == 404) return Status(Code::kNotFound, reason);
  if (status == 504) return Status(Code::kDeadlineExceeded, reason);
  return Status(status < 500 ? Code::kFailedPrecondition : Code::kUnavailable, reason);
}

}  // namespace rutile::cmd
