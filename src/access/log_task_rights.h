#pragma once

namespace google::protobuf {
class Message;
}  // namespace google::protobuf

namespace rutile::access {

// Returns whether a request would change a task of BR's log backup, its ranges or its checkpoints,
// or reveal its credentials by comparing or sorting values. Only administrators may do that.
bool TouchesLogTask(const google::protobuf::Message& request);

}  // namespace rutile::access
