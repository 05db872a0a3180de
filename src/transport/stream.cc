#include "transport/stream.h"

#include <google/protobuf/message_lite.h>

#include "base/check.h"
#include "transport/byte_chain.h"

namespace rutile::transport {

std::size_t StreamSender::SendEncoded(const Message& prototype, ByteChain* encoded) {
  const std::unique_ptr<Message> message(prototype.New());
  const std::string_view bytes = encoded->Flatten();
  RUTILE_CHECK(message->ParseFromArray(bytes.data(), static_cast<int>(bytes.size())),
               "a message was encoded incorrectly");
  encoded->Clear();
  return Send(*message);
}

}  // namespace rutile::transport
