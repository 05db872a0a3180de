#pragma once

#include <string>

namespace google::protobuf {
class Message;
}  // namespace google::protobuf

namespace rutile::transport {

// These return a message in protobuf's text format, with one field per line or on a single line.
// Newer versions of protobuf put a random marker into the result of their own debug strings.
std::string MessageText(const google::protobuf::Message& message);
std::string MessageLine(const google::protobuf::Message& message);

}  // namespace rutile::transport
