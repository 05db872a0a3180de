#pragma once

#include <string>

namespace google::protobuf {
class Message;
}

namespace rutile::access {

// Returns a request as one line of text for the audit log, without the credentials of external
// storage and without cipher keys.
std::string AuditText(const google::protobuf::Message& request);

// Returns the error that a response carries in its own fields or its header, or an empty string.
std::string ErrorInResponse(const google::protobuf::Message& response);

}  // namespace rutile::access
