#include "placement/cluster/store_heartbeat.h"

#include "base/printable.h"
#include "codec/integers.h"

namespace rutile::placement {
namespace {

enum Field : std::uint64_t {
  kStore = 1,
  kStatusAddress = 2,
  kWallMs = 3,
  kLeaderTerm = 4,
  kLeaderMs = 5,
  kClusterVersion = 6,
  kProcess = 7,
  kFreeMib = 8,
  kZone = 9,
  kIsStopping = 10,
  kRequests = 11,
  kWriteP99 = 12,
  kIsSlow = 13,
  kReplicas = 14,
  kReadP99 = 15,
  kDisk = 16,
  kDiskBlockedSeconds = 17,
  kAcceptsOrderTerms = 18,
  kIsEncrypted = 23,
  kReportsHealth = 30,
};

std::string EncodeNumber(std::uint64_t number) {
  std::string out;
  codec::PutVarint(&out, number);
  return out;
}

// A condition that only a later release knows counts as the worst.
store::DiskCondition ToDiskCondition(std::uint64_t number) {
  constexpr store::DiskCondition kWorst = store::DiskCondition::kStalled;
  return number < static_cast<std::uint64_t>(kWorst) ? static_cast<store::DiskCondition>(number)
                                                     : kWorst;
}

void Put(Field field, std::string_view value, std::string* out) {
  codec::PutVarint(out, field);
  codec::PutBytes(out, value);
}

}  // namespace

std::string Encode(const NodeNews& news) {
  std::string out;
  codec::PutFixed8(&out, NodeNews::kFormat);
  Put(kStore, EncodeNumber(news.store.value()), &out);
  Put(kStatusAddress, news.status_address, &out);
  Put(kWallMs, EncodeNumber(news.wall_ms), &out);
  Put(kClusterVersion, EncodeNumber(news.cluster_version), &out);
  Put(kProcess, EncodeNumber(news.process), &out);
  if (news.reports_health) Put(kReportsHealth, EncodeNumber(1), &out);
  Put(kFreeMib, EncodeNumber(news.free_mib), &out);
  if (!news.zone.empty()) Put(kZone, news.zone, &out);
  if (news.is_encrypted) Put(kIsEncrypted, EncodeNumber(1), &out);
  if (news.is_stopping) Put(kIsStopping, EncodeNumber(1), &out);
  if (news.is_slow) Put(kIsSlow, EncodeNumber(1), &out);
  if (news.replicas) Put(kReplicas, EncodeNumber(*news.replicas), &out);
  if (news.disk != store::DiskCondition::kHealthy) {
    Put(kDisk, EncodeNumber(static_cast<std::uint64_t>(news.disk)), &out);
    Put(kDiskBlockedSeconds, EncodeNumber(news.disk_blocked_seconds), &out);
  }
  if (news.accepts_order_terms) Put(kAcceptsOrderTerms, EncodeNumber(1), &out);
  if (news.load != NodeLoad()) {
    Put(kRequests, EncodeNumber(news.load.requests_per_second), &out);
    Put(kWriteP99, EncodeNumber(news.load.write_p99_us), &out);
    Put(kReadP99, EncodeNumber(news.load.read_p99_us), &out);
  }
  if (news.leader_time) {
    Put(kLeaderTerm, EncodeNumber(news.leader_time->term.value()), &out);
    Put(kLeaderMs, EncodeNumber(news.leader_time->ms), &out);
  }
  return out;
}

std::optional<NodeNews> DecodeNodeNews(std::string_view bytes) {
  codec::Reader reader(bytes);
  if (reader.Fixed8() != NodeNews::kFormat) return std::nullopt;
  NodeNews news;
  NodeNews::LeaderTime leader;
  while (reader.ok() && !reader.rest().empty()) {
    const std::uint64_t field = reader.Varint();
    const std::string_view value = reader.Bytes();
    codec::Reader number(value);
    switch (field) {
      case kStore: news.store = StoreId(number.Varint()); break;
      case kStatusAddress: news.status_address = Printable(value, kMaxAddressBytes); break;
      case kWallMs: news.wall_ms = number.Varint(); break;
      case kLeaderTerm: leader.term = Term(number.Varint()); break;
      case kLeaderMs: leader.ms = number.Varint(); break;
      case kClusterVersion: news.cluster_version = number.Varint(); break;
      case kProcess: news.process = number.Varint(); break;
      case kReportsHealth: news.reports_health = number.Varint() != 0; break;
      case kFreeMib: news.free_mib = number.Varint(); break;
      // Nodes of earlier releases do not check their zones.
      case kZone: news.zone = Printable(value); break;
      case kRequests: news.load.requests_per_second = number.Varint(); break;
      case kWriteP99: news.load.write_p99_us = number.Varint(); break;
      case kReadP99: news.load.read_p99_us = number.Varint(); break;
      case kIsEncrypted: news.is_encrypted = number.Varint() != 0; break;
      case kIsSlow: news.is_slow = number.Varint() != 0; break;
      case kIsStopping: news.is_stopping = number.Varint() != 0; break;
      case kReplicas: news.replicas = number.Varint(); break;
      case kDisk: news.disk = ToDiskCondition(number.Varint()); break;
      case kDiskBlockedSeconds: news.disk_blocked_seconds = number.Varint(); break;
      case kAcceptsOrderTerms: news.accepts_order_terms = number.Varint() != 0; break;
      default: break;
    }
  }
  if (!reader.ok() || news.store == StoreId()) return std::nullopt;
  if (leader.term != Term()) news.leader_time = leader;
  return news;
}

}  // namespace rutile::placement
