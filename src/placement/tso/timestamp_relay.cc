#include "placement/tso/timestamp_relay.h"

#include <utility>

#include "codec/fields.h"
#include "codec/integers.h"

namespace rutile::placement {
namespace {

constexpr std::uint8_t kFormat = 1;
enum class MessageKind : std::uint8_t { kRequest = 1, kTimestamp = 2, kRejection = 3 };

// In a request, the logical part of `timestamp` is the number of timestamps minus one.
std::string EncodeMessage(MessageKind kind, std::uint64_t id, Timestamp timestamp = {}) {
  return codec::EncodeTagged(kFormat, codec::Fixed(kind), id, timestamp.physical_ms,
                             timestamp.logical);
}

Status Unavailable(const char* reason) {
  return Status(Code::kUnavailable, std::string("no timestamp from placement: ") + reason);
}

}  // namespace

void TimestampRelay::GetBatch(std::uint32_t count, Done done) {
  const std::optional<StoreId> leader = deps_.leader();
  if (!leader) return done(Unavailable("no leader is elected"));
  if (*leader == deps_.self) return deps_.grant(count, std::move(done));
  SendRequest(*leader, count, std::move(done));
}

void TimestampRelay::SendRequest(StoreId leader, std::uint32_t count, Done done) {
  std::uint64_t id = 0;
  {
    MutexLock lock(mutex_);
    id = next_id_++;
    waiting_.emplace(id, std::move(done));
  }
  deps_.executor.PostAfter(kTimeout,
                           [this, id] { Complete(id, Unavailable("its leader did not respond")); });
  deps_.send(leader, EncodeMessage(MessageKind::kRequest, id, Timestamp{0, count - 1}));
}

void TimestampRelay::Complete(std::uint64_t id, Result<Timestamp> timestamp) {
  Done done;
  {
    MutexLock lock(mutex_);
    const auto found = waiting_.find(id);
    if (found == waiting_.end()) return;
    done = std::move(found->second);
    waiting_.erase(found);
  }
  done(std::move(timestamp));
}

void TimestampRelay::OnDatagram(StoreId from, std::string_view payload) {
  codec::Reader reader(payload);
  const std::uint8_t format = reader.Fixed8();
  const auto kind = static_cast<MessageKind>(reader.Fixed8());
  const std::uint64_t id = reader.Varint();
  const std::uint64_t physical_ms = reader.Varint(), logical = reader.Varint();
  if (format != kFormat || !reader.Done()) return;  // It is malformed or from another release.
  switch (kind) {
    case MessageKind::kRequest:
      if (logical >= Timestamp::kMaxLogical) return;
      // The request is never forwarded again. If this node is not the leader, the sender will soon
      // learn of the new one.
      return deps_.grant(
          static_cast<std::uint32_t>(logical) + 1,
          [this, from, id](const Result<Timestamp>& timestamp) {
            deps_.send(from, timestamp.ok()
                                 ? EncodeMessage(MessageKind::kTimestamp, id, timestamp.value())
                                 : EncodeMessage(MessageKind::kRejection, id));
          });
    case MessageKind::kTimestamp: return Complete(id, Timestamp{physical_ms, logical});
    case MessageKind::kRejection:
      return Complete(id, Unavailable("the node that was asked is not the leader"));
  }
}

}  // namespace rutile::placement
