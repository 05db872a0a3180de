#include "api/pd/resource_groups.h"

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "proto/resource_manager.pb.h"

namespace rutile::rpc {
namespace {

namespace groups = resource_manager;

constexpr char kDefaultGroup[] = "default";
constexpr char kOnlyDefault[] =
    "Rutile has only the resource group 'default', which has no limits and cannot be changed";

void SetNoLimits(groups::TokenBucket* bucket) {
  bucket->mutable_settings()->set_fill_rate(INT32_MAX);
  bucket->mutable_settings()->set_burst_limit(-1);
}

void DescribeDefaultGroup(groups::ResourceGroup* group) {
  constexpr std::uint32_t kMediumPriority = 8;
  group->set_name(kDefaultGroup);
  group->set_mode(groups::RUMode);
  group->set_priority(kMediumPriority);
  SetNoLimits(group->mutable_r_u_settings()->mutable_r_u());
}

// The handler of one AcquireTokenBuckets stream. It grants all requested tokens.
class TokenStream final : public transport::TypedStreamHandler<groups::TokenBucketsRequest> {
 public:
  explicit TokenStream(std::shared_ptr<transport::StreamSender> sender)
      : sender_(std::move(sender)) {}

  void OnTyped(const groups::TokenBucketsRequest& batch) override {
    groups::TokenBucketsResponse response;
    for (const groups::TokenBucketRequest& request : batch.requests()) {
      groups::TokenBucketResponse* group_response = response.add_responses();
      group_response->set_resource_group_name(request.resource_group_name());
      for (const groups::RequestUnitItem& item : request.ru_items().request_r_u()) {
        groups::TokenBucket* granted =
            group_response->add_granted_r_u_tokens()->mutable_granted_tokens();
        SetNoLimits(granted);
        granted->set_tokens(item.value());
      }
    }
    sender_->Send(response);
  }
  void OnHalfClosed() override { sender_->Finish(Status()); }
  void OnClosed(const Status& /*status*/) override {}

 private:
  const std::shared_ptr<transport::StreamSender> sender_;
};

}  // namespace

void RegisterResourceGroups(Methods* methods, UnsupportedCalls* unsupported) {
  const std::string service = "/resource_manager.ResourceManager/";
  methods->Handle<groups::GetResourceGroupRequest, groups::GetResourceGroupResponse>(
      service + "GetResourceGroup", [](const auto& request, auto* response, Done done) {
        if (request.resource_group_name() == kDefaultGroup) {
          DescribeDefaultGroup(response->mutable_group());
        } else {
          // PD's client tells a missing group from an unavailable server by these words.
          response->mutable_error()->set_message(
              std::string("the resource group does not exist: ") + kOnlyDefault);
        }
        done();
      });
  methods->Handle<groups::ListResourceGroupsRequest, groups::ListResourceGroupsResponse>(
      service + "ListResourceGroups", [](const auto&, auto* response, Done done) {
        DescribeDefaultGroup(response->add_groups());
        done();
      });
  const auto reject = [unsupported](const std::string& method) {
    return [unsupported, method](const auto&, auto* response, Done done) {
      if (unsupported != nullptr) unsupported->Record(UnsupportedCalls::Protocol::kGrpc, method);
      response->mutable_error()->set_message(kOnlyDefault);
      done();
    };
  };
  for (const char* call : {"AddResourceGroup", "ModifyResourceGroup"}) {
    methods->Handle<groups::PutResourceGroupRequest, groups::PutResourceGroupResponse>(
        service + call, reject(service + call));
  }
  methods->Handle<groups::DeleteResourceGroupRequest, groups::DeleteResourceGroupResponse>(
      service + "DeleteResourceGroup", reject(service + "DeleteResourceGroup"));
  methods->HandleStreamWith<groups::TokenBucketsRequest, TokenStream>(service +
                                                                      "AcquireTokenBuckets");
}

}  // namespace rutile::rpc
