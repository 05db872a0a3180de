#pragma once

namespace google::protobuf {
class Message;
}  // namespace google::protobuf

namespace rutile::access {

// Returns whether a request would write a task of BR's log backup, its ranges or its checkpoints.
// Only administrators may do that.
bool WritesLogTask(const google::protobuf::Message& request);

// Returns whether a request would delete any of these, or reveal the task's credentials by
// comparing or sorting values. It needs an administrator only while a task exists.
bool EndangersLogTask(const google::protobuf::Message& request);

}  // namespace rutile::access
