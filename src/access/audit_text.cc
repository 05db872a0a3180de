#include "access/audit_text.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include <memory>

#include "proto/brpb.pb.h"
#include "transport/message_text.h"

namespace rutile::access {
namespace {

void RemoveS3Secrets(::backup::S3* s3) {
  s3->clear_access_key();
  s3->clear_secret_access_key();
  s3->clear_session_token();
  // A URL can have credentials before its host or in its query.
  if (s3->endpoint().find_first_of("@?") != std::string::npos) s3->set_endpoint("(hidden)");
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
      RemoveS3Secrets(storage->mutable_s3());
    }
  }
  return transport::MessageLine(copy == nullptr ? request : *copy);
}

}  // namespace rutile::access
