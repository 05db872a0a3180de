// Fuzzes the decoders of datagrams between nodes and of stored records. Every decoder gets every
// input, and none may crash, throw or allocate without bound.

#include <string_view>

#include "api/br/format/write_record.h"
#include "codec/pair_list.h"
#include "fuzz/input.h"
#include "kv/changes/history_metadata.h"
#include "kv/changes/raw_history.h"
#include "kv/consistency/check_message.h"
#include "kv/ingest/hold_message.h"
#include "kv/ingest/ingest_command.h"
#include "kv/lock/deadlock_report.h"
#include "kv/region_metadata.h"
#include "kv/txn/txn_read_admission.h"
#include "monitoring/events/query.h"
#include "monitoring/history/sample.h"
#include "mvcc/records.h"
#include "node/health/health_report.h"
#include "node/status/status_codec.h"
#include "placement/cluster/region_report.h"
#include "placement/cluster/store_heartbeat.h"
#include "placement/etcd/commands.h"
#include "placement/keyspace/keyspace.h"
#include "placement/keyspace/keyspace_gc.h"
#include "placement/settings.h"
#include "recovery/survey.h"
#include "schedule/balance/operator_step.h"
#include "schedule/plan/affinity_groups.h"
#include "schedule/region/merge_message.h"
#include "store/admin/merge.h"
#include "store/admin/split.h"
#include "store/region/tombstone.h"
#include "transfer/repository/layers.h"
#include "wal/region_copy.h"

namespace rutile::fuzz {
namespace {

void Check(std::string_view bytes) {
  static_cast<void>(backup::DecodeRawCommit(bytes));
  static_cast<void>(br::ParseRutilePut(bytes));
  static_cast<void>(kv::DecodeCommandTimestamp(bytes));
  static_cast<void>(kv::DecodeConsistencyCheckMessage(bytes));
  static_cast<void>(kv::DecodeDeadlockMessage(bytes));
  static_cast<void>(kv::DecodeFlashback(bytes));
  static_cast<void>(kv::DecodeHistoryMetadata(bytes));
  static_cast<void>(kv::DecodeHoldMessage(bytes));
  static_cast<void>(kv::DecodeIngestCommand(bytes));
  static_cast<void>(kv::DecodeLocks(bytes));
  static_cast<void>(kv::DecodeRawChange(bytes));
  static_cast<void>(kv::DecodeReadIndexContext(bytes));
  static_cast<void>(kv::DecodeRegionMetadata(bytes));
  static_cast<void>(monitoring::DecodeSample(bytes));
  static_cast<void>(monitoring::ParseEventId(bytes));
  static_cast<void>(mvcc::DecodeLock(bytes));
  static_cast<void>(node::DecodeHealthReport(bytes));
  static_cast<void>(node::ParseClusterStatus(bytes));
  static_cast<void>(node::ParseNodeStatus(bytes));
  static_cast<void>(pairs::DecodeFingerprints(bytes));
  static_cast<void>(pairs::DecodeList(bytes));
  static_cast<void>(placement::DecodeEtcdCommand(bytes));
  static_cast<void>(placement::DecodeKeyspaceGc(bytes));
  static_cast<void>(placement::DecodeKeyspaceOutcome(bytes));
  static_cast<void>(placement::DecodeRegionReport(bytes, Instant()));
  static_cast<void>(placement::DecodeRegionStats(bytes));
  static_cast<void>(placement::DecodeSettings(bytes));
  static_cast<void>(placement::DecodeStoreHeartbeat(bytes));
  static_cast<void>(recovery::DecodeSurvey(bytes));
  static_cast<void>(schedule::DecodeAffinityGroups(bytes));
  static_cast<void>(schedule::DecodeMergeMessage(bytes));
  static_cast<void>(schedule::DecodeOperatorStep(bytes));
  static_cast<void>(store::DecodeMerge(bytes));
  static_cast<void>(store::DecodeSplit(bytes));
  static_cast<void>(store::DecodeTombstone(bytes));
  static_cast<void>(wal::DecodeRegionCopy(bytes));
}

}  // namespace
}  // namespace rutile::fuzz

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  rutile::fuzz::Check(rutile::fuzz::AsStringView(data, size));
  return 0;
}
