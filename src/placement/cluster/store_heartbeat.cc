#include "placement/cluster/store_heartbeat.h"

#include "base/printable.h"
#include "codec/fields.h"
#include "codec/integers.h"

namespace rutile::placement {
namespace {

// The tags of the encoded fields.
enum HeartbeatField : std::uint64_t {
  kStore = 1,
  kStatusAddress = 2,
  kWallMs = 3,
  kLeaderTerm = 4,
  kLeaderMs = 5,
  kClusterVersionField = 6,
  kProcess = 7,
  kFreeMib = 8,
  kZone = 9,
  kIsStopping = 10,
  kRequests = 11,
  kWriteP99 = 12,
  kIsSlow = 13,
  kReplicasField = 14,
  kReadP99 = 15,
  kDisk = 16,
  kDiskBlockedSeconds = 17,
  kAcceptsOrderTerms = 18,
  kIsEncrypted = 23,
  kReportsHealth = 30,
  kStartedMs = 31,
  kCommit = 32,
  kConfigAddress = 33,
  kDiskMib = 34,
  kRutileVersion = 35,
  kWasSlow = 36,
  kLabel = 37,
  kClusterMs = 39,
  kDeployPath = 40,
  kMonotonicMs = 41,
  kEcho = 42,
  kHasTransactionalKeys = 43,
  kGcLifeMs = 44,
  kFenceRevision = 45,
};

// A condition that only a later release knows counts as the worst.
store::DiskCondition ToDiskCondition(std::uint64_t number) {
  constexpr store::DiskCondition kWorst = store::DiskCondition::kStalled;
  return number < static_cast<std::uint64_t>(kWorst) ? static_cast<store::DiskCondition>(number)
                                                     : kWorst;
}

void PutField(HeartbeatField field, std::string_view value, std::string* out) {
  codec::PutVarint(out, field);
  codec::PutBytes(out, value);
}

// Nodes of earlier releases do not check their zones, so the text is escaped.
void ReceiveLabel(std::string_view key, std::string_view value, Labels* labels) {
  if (key.empty() || value.empty() || labels->size() == kMaxLabels) return;
  (*labels)[Printable(key)] = Printable(value);
}

}  // namespace

std::string Encode(const StoreHeartbeat& heartbeat) {
  std::string out;
  codec::PutFixed8(&out, StoreHeartbeat::kFormat);
  PutField(kStore, codec::EncodeFields(heartbeat.store), &out);
  PutField(kStatusAddress, heartbeat.status_address, &out);
  PutField(kWallMs, codec::EncodeFields(heartbeat.wall_ms), &out);
  PutField(kClusterVersionField, codec::EncodeFields(heartbeat.cluster_version), &out);
  PutField(kProcess, codec::EncodeFields(heartbeat.process), &out);
  if (heartbeat.abilities.reports_health) PutField(kReportsHealth, codec::EncodeFields(1), &out);
  PutField(kFreeMib, codec::EncodeFields(heartbeat.free_mib), &out);
  for (const auto& [key, value] : heartbeat.labels) {
    // Earlier releases know only the zone.
    key == kZoneLabel ? PutField(kZone, value, &out)
                      : PutField(kLabel, codec::EncodeFields(key) + value, &out);
  }
  if (heartbeat.settings.is_encrypted) PutField(kIsEncrypted, codec::EncodeFields(1), &out);
  if (heartbeat.is_stopping) PutField(kIsStopping, codec::EncodeFields(1), &out);
  if (heartbeat.is_slow) PutField(kIsSlow, codec::EncodeFields(1), &out);
  if (heartbeat.was_slow) PutField(kWasSlow, codec::EncodeFields(1), &out);
  if (heartbeat.replicas) PutField(kReplicasField, codec::EncodeFields(*heartbeat.replicas), &out);
  if (heartbeat.disk != store::DiskCondition::kHealthy) {
    PutField(kDisk, codec::EncodeFields(heartbeat.disk), &out);
    PutField(kDiskBlockedSeconds, codec::EncodeFields(heartbeat.disk_blocked_seconds), &out);
  }
  if (heartbeat.abilities.accepts_fenced_steps)
    PutField(kAcceptsOrderTerms, codec::EncodeFields(1), &out);
  if (heartbeat.load != NodeLoad()) {
    PutField(kRequests, codec::EncodeFields(heartbeat.load.requests_per_second), &out);
    PutField(kWriteP99, codec::EncodeFields(heartbeat.load.write_p99_us), &out);
    PutField(kReadP99, codec::EncodeFields(heartbeat.load.read_p99_us), &out);
  }
  if (heartbeat.cluster_ms != 0)
    PutField(kClusterMs, codec::EncodeFields(heartbeat.cluster_ms), &out);
  if (heartbeat.timing.monotonic_ms)
    PutField(kMonotonicMs, codec::EncodeFields(*heartbeat.timing.monotonic_ms), &out);
  if (const std::optional<HeartbeatTiming::Echo>& echo = heartbeat.timing.echo)
    PutField(kEcho, codec::EncodeFields(echo->process, echo->monotonic_ms), &out);
  if (heartbeat.has_transactional_keys)
    PutField(kHasTransactionalKeys, codec::EncodeFields(1), &out);
  if (heartbeat.settings.gc_life_ms != 0)
    PutField(kGcLifeMs, codec::EncodeFields(heartbeat.settings.gc_life_ms), &out);
  if (heartbeat.fence_revision != 0)
    PutField(kFenceRevision, codec::EncodeFields(heartbeat.fence_revision), &out);
  if (heartbeat.leader_time) {
    PutField(kLeaderTerm, codec::EncodeFields(heartbeat.leader_time->term), &out);
    PutField(kLeaderMs, codec::EncodeFields(heartbeat.leader_time->ms), &out);
  }
  if (const ProcessInfo& process = heartbeat.process_info; process != ProcessInfo()) {
    PutField(kStartedMs, codec::EncodeFields(process.started_ms), &out);
    PutField(kCommit, process.commit, &out);
    PutField(kConfigAddress, process.config_address, &out);
    PutField(kDiskMib, codec::EncodeFields(process.disk_mib), &out);
    PutField(kRutileVersion, process.version, &out);
    if (!process.deploy_path.empty()) PutField(kDeployPath, process.deploy_path, &out);
  }
  return out;
}

std::optional<StoreHeartbeat> DecodeStoreHeartbeat(std::string_view bytes) {
  codec::Reader reader(bytes);
  if (reader.Fixed8() != StoreHeartbeat::kFormat) return std::nullopt;
  StoreHeartbeat heartbeat;
  StoreHeartbeat::LeaderTime leader;
  ProcessInfo& process = heartbeat.process_info;
  while (reader.ok() && !reader.rest().empty()) {
    const std::uint64_t field = reader.Varint();
    const std::string_view value = reader.Bytes();
    codec::Reader number(value);
    switch (field) {
      case kStore: heartbeat.store = StoreId(number.Varint()); break;
      case kStatusAddress: heartbeat.status_address = Printable(value, kMaxAddressBytes); break;
      case kWallMs: heartbeat.wall_ms = number.Varint(); break;
      case kClusterMs: heartbeat.cluster_ms = number.Varint(); break;
      case kMonotonicMs: heartbeat.timing.monotonic_ms = number.Varint(); break;
      case kEcho: heartbeat.timing.echo = {number.Varint(), number.Varint()}; break;
      case kHasTransactionalKeys: heartbeat.has_transactional_keys = number.Varint() != 0; break;
      case kGcLifeMs: heartbeat.settings.gc_life_ms = number.Varint(); break;
      case kFenceRevision: heartbeat.fence_revision = number.Varint(); break;
      case kLeaderTerm: leader.term = Term(number.Varint()); break;
      case kLeaderMs: leader.ms = number.Varint(); break;
      case kClusterVersionField: heartbeat.cluster_version = number.Varint(); break;
      case kProcess: heartbeat.process = number.Varint(); break;
      case kReportsHealth: heartbeat.abilities.reports_health = number.Varint() != 0; break;
      case kFreeMib: heartbeat.free_mib = number.Varint(); break;
      case kZone: ReceiveLabel(kZoneLabel, value, &heartbeat.labels); break;
      case kLabel: {
        const std::string_view key = number.Bytes();
        ReceiveLabel(key, number.rest(), &heartbeat.labels);
        break;
      }
      case kRequests: heartbeat.load.requests_per_second = number.Varint(); break;
      case kWriteP99: heartbeat.load.write_p99_us = number.Varint(); break;
      case kReadP99: heartbeat.load.read_p99_us = number.Varint(); break;
      case kIsEncrypted: heartbeat.settings.is_encrypted = number.Varint() != 0; break;
      case kIsSlow: heartbeat.is_slow = number.Varint() != 0; break;
      case kWasSlow: heartbeat.was_slow = number.Varint() != 0; break;
      case kIsStopping: heartbeat.is_stopping = number.Varint() != 0; break;
      case kReplicasField: heartbeat.replicas = number.Varint(); break;
      case kDisk: heartbeat.disk = ToDiskCondition(number.Varint()); break;
      case kDiskBlockedSeconds: heartbeat.disk_blocked_seconds = number.Varint(); break;
      case kAcceptsOrderTerms:
        heartbeat.abilities.accepts_fenced_steps = number.Varint() != 0;
        break;
      case kStartedMs: process.started_ms = number.Varint(); break;
      case kCommit: process.commit = Printable(value); break;
      case kConfigAddress: process.config_address = Printable(value, kMaxAddressBytes); break;
      case kDiskMib: process.disk_mib = number.Varint(); break;
      case kRutileVersion: process.version = Printable(value); break;
      case kDeployPath: process.deploy_path = Printable(value); break;
      default: break;
    }
  }
  if (!reader.ok() || heartbeat.store == StoreId()) return std::nullopt;
  if (leader.term != Term()) heartbeat.leader_time = leader;
  return heartbeat;
}

}  // namespace rutile::placement
