#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace google::protobuf {
class MessageLite;
}  // namespace google::protobuf

namespace rutile::transport {

// Who makes a call, with his rights as they are now. Safe from any thread.
class Caller {
 public:
  struct Denial {
    bool is_unknown = false;  // Nobody knows who he is.
    std::string why = {};
  };

  virtual ~Caller() = default;
  // Nothing: he may. `request` is null when a stream is opened. Of BatchCommands it is one command.
  virtual std::optional<Denial> Admit(std::string_view method,
                                      const google::protobuf::MessageLite* request) const = 0;
  // For calls that find their keys themselves.
  virtual bool MayRead(std::string_view key) const = 0;
};

}  // namespace rutile::transport
