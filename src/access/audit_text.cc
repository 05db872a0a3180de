#include "access/audit_text.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include <memory>

#include "proto/brpb.pb.h"
#include "transport/message_text.h"

namespace rutile::access {
namespace {

// Keeps only the location, so that a field which is added later cannot reveal a secret.
template <class Bucket>
void KeepLocation(Bucket* bucket) {
  Bucket location;
  // A URL can have credentials before its host or in its query.
  const bool is_safe = bucket->endpoint().find_first_of("@?") == std::string::npos;
  location.set_endpoint(is_safe ? bucket->endpoint() : "(hidden)");
  location.set_bucket(bucket->bucket());
  location.set_prefix(bucket->prefix());
  if constexpr (requires { bucket->role_arn(); }) location.set_role_arn(bucket->role_arn());
  if constexpr (requires { bucket->account_name(); }) {
    location.set_account_name(bucket->account_name());
  }
  bucket->Swap(&location);
}

}  // namespace

std::string AuditText(const google::protobuf::Message& request) {
  const google::protobuf::Descriptor& type = *request.GetDescriptor();
  std::unique_ptr<google::protobuf::Message> copy;
  for (int i = 0; i < type.field_count(); ++i) {
    const google::protobuf::FieldDescriptor* const field = type.field(i);
    const bool is_storage = field->message_type() == ::backup::StorageBackend::descriptor();
    if (!is_storage && field->message_type() != ::backup::CipherInfo::descriptor()) continue;
    if (copy == nullptr) {
      copy.reset(request.New());
      copy->CopyFrom(request);
      // The credentials of unsupported backends are among the unknown fields.
      copy->DiscardUnknownFields();
    }
    const google::protobuf::Reflection& values = *copy->GetReflection();
    if (field->is_repeated() || !values.HasField(*copy, field)) {
      values.ClearField(copy.get(), field);
      continue;
    }
    google::protobuf::Message* const value = values.MutableMessage(copy.get(), field);
    if (!is_storage) {
      static_cast<::backup::CipherInfo*>(value)->clear_cipher_key();
    } else if (auto* storage = static_cast<::backup::StorageBackend*>(value); storage->has_s3()) {
      KeepLocation(storage->mutable_s3());
    } else if (storage->has_gcs()) {
      KeepLocation(storage->mutable_gcs());
    } else if (storage->has_azure_blob_storage()) {
      KeepLocation(storage->mutable_azure_blob_storage());
    }
  }
  return transport::MessageLine(copy == nullptr ? request : *copy);
}

std::string ErrorInResponse(const google::protobuf::Message& response) {
  using google::protobuf::FieldDescriptor;
  const google::protobuf::Reflection& values = *response.GetReflection();
  for (const std::string name : {"error", "region_error", "header"}) {
    const FieldDescriptor* const field = response.GetDescriptor()->FindFieldByName(name);
    if (field == nullptr || field->is_repeated() || !values.HasField(response, field)) continue;
    std::string error;
    if (field->cpp_type() == FieldDescriptor::CPPTYPE_STRING) {
      error = values.GetString(response, field);
    } else if (field->cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE) {
      const google::protobuf::Message& part = values.GetMessage(response, field);
      error = name == "header" ? ErrorInResponse(part) : transport::MessageLine(part);
    }
    if (!error.empty()) return error;
  }
  return {};
}

}  // namespace rutile::access
