#pragma once

#include <cstddef>
#include <string_view>

#include "base/status.h"
#include "cop/memory_budget.h"

namespace google::protobuf {
class Message;
}  // namespace google::protobuf

namespace rutile::cop {

// The memory that a parsed request takes. Two bytes on the wire can become a message of a hundred,
// so the size of the request says little about it.
struct ParsedMemory {
  // Covers the message itself.
  Reservation message;
  // Covers the copies that a job makes of the message's strings.
  Reservation strings;
};

// Reserves an upper bound of the memory that `bytes` take once they are parsed, and then parses
// them. Returns kInvalidArgument if they are malformed, or the budget's error if it rejects the
// reservation.
Result<ParsedMemory> ParseRequest(std::string_view bytes, MemoryBudget& budget,
                                  google::protobuf::Message* message);

}  // namespace rutile::cop
