#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "api/cdc/request_conversion.h"
#include "feed/events.h"
#include "proto/cdcpb.pb.h"

namespace rutile::rpc::cdc {

// Returns the error event for the end of a registration in `region`.
cdcpb::Error ToFeedError(const feed::EndReason& reason, RegionId region);
// Returns an error on which consumers give up and show `message`.
cdcpb::Error FinalFeedError(const std::string& message);
// Like FinalFeedError(), but TiCDC retries that one registration until it is granted access.
cdcpb::Error DeniedFeedError(const std::string& message);

// Packs the events of one stream into cdcpb messages, in order. A message stays within
// kMaxMessageBytes unless it consists of one larger row or error. Adjacent resolved timestamps that
// are equal share a message.
//
// Not thread-safe.
class EventEncoder {
 public:
  // This is well below the 4 MiB that gRPC clients accept by default.
  static constexpr std::size_t kMaxMessageBytes = std::size_t{1} << 20;

  explicit EventEncoder(Dialect dialect) : dialect_(dialect) {}

  const Dialect& dialect() const { return dialect_; }

  void AddHello(const FeedHello& hello);
  // `is_extended` says whether the client understands Rutile's extension of rows.
  void AddRows(feed::RegistrationId id, std::vector<feed::Row> rows, bool is_extended);
  void AddBulk(const feed::Bulk& bulk);
  void AddInitialized(feed::RegistrationId id);
  // A zero timestamp is not sent.
  void AddResolved(feed::RegistrationId id, mvcc::Timestamp ts);
  void AddError(feed::RegistrationId id, cdcpb::Error error);

  // Returns the messages for everything that was added since the last call.
  std::vector<cdcpb::ChangeDataEvent> Take();

 private:
  // Appends an event whose content takes at most `bytes`, in a new message if necessary.
  cdcpb::Event& AddEvent(feed::RegistrationId id, std::size_t bytes);
  // Turns `resolved_` into messages.
  void FlushResolved();

  const Dialect dialect_;
  std::vector<cdcpb::ChangeDataEvent> messages_;
  // The bytes that may still be added to the last message. It is zero if that takes no events.
  std::size_t room_ = 0;
  // The regions that were resolved after the last event, by timestamp and request id.
  std::map<std::pair<mvcc::Timestamp, std::uint64_t>, std::vector<RegionId>> resolved_;
};

}  // namespace rutile::rpc::cdc
