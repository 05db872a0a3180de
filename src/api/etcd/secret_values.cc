#include "api/etcd/secret_values.h"

#include <vector>

#include "proto/etcd_mvcc.pb.h"

namespace rutile::rpc {
namespace {

constexpr char kLogTaskAccess[] = "/logbackup.LogBackup/task";

}  // namespace

void HideSecretValues(const transport::Caller* caller, transport::Message* response) {
  if (caller == nullptr) return;
  auto& message = static_cast<google::protobuf::Message&>(*response);
  if (message.GetDescriptor() == mvccpb::KeyValue::descriptor()) {
    auto& pair = static_cast<mvccpb::KeyValue&>(message);
    if (pair.key().starts_with(codec::kLogBackupTaskPrefix) &&
        caller->Admit(kLogTaskAccess, nullptr)) {
      pair.clear_value();
    }
    return;
  }
  const google::protobuf::Reflection& reflection = *message.GetReflection();
  std::vector<const google::protobuf::FieldDescriptor*> fields;
  reflection.ListFields(message, &fields);
  for (const google::protobuf::FieldDescriptor* field : fields) {
    if (field->message_type() == nullptr) continue;
    if (!field->is_repeated()) {
      HideSecretValues(caller, reflection.MutableMessage(&message, field));
      continue;
    }
    for (int i = 0; i < reflection.FieldSize(message, field); ++i) {
      HideSecretValues(caller, reflection.MutableRepeatedMessage(&message, field, i));
    }
  }
}

Status CheckMayEndangerLogTask(const transport::Caller& caller, const placement::EtcdStore& etcd) {
  Status status;
  etcd.Visit(placement::EtcdKeyRange::WithPrefix(codec::kLogBackupTaskPrefix),
             placement::EtcdStore::kNewest, [&](const placement::EtcdKeyValuePtr& /*task*/) {
               if (const auto denial = caller.Admit(kLogTaskAccess, nullptr)) {
                 status = Status(Code::kFailedPrecondition,
                                 denial->why + ", or leave out the keys of BR's log task");
               }
               return false;
             });
  return status;
}

}  // namespace rutile::rpc
