#pragma once

#include <string>

namespace google::protobuf {
class Message;
}

namespace rutile::access {

// Returns a request as one line of text for the audit log, without the credentials of external
// storage and without cipher keys.
std::string AuditText(const google::protobuf::Message& request);

}  // namespace rutile::access
