#include "api/common/exec_details.h"

#include <algorithm>

namespace rutile::rpc {
namespace {

std::uint64_t DetailNanos(Duration time) {
  return static_cast<std::uint64_t>(std::max(time, Duration()).count());
}

std::uint64_t DetailMillis(Duration time) { return DetailNanos(time) / 1'000'000; }

}  // namespace

void FillExecDetails(const ExecTimes& times, const mvcc::ReadStats& reads,
                     const engine::ReadCounts& engine, kvrpcpb::ExecDetailsV2* out) {
  kvrpcpb::TimeDetailV2* time = out->mutable_time_detail_v2();
  time->set_wait_wall_time_ns(DetailNanos(times.wait));
  time->set_process_wall_time_ns(DetailNanos(times.process));
  time->set_process_suspend_wall_time_ns(DetailNanos(times.suspend));
  time->set_kv_read_wall_time_ns(DetailNanos(times.read));
  time->set_total_rpc_wall_time_ns(DetailNanos(times.total));
  kvrpcpb::ScanDetailV2* scan = out->mutable_scan_detail_v2();
  scan->set_processed_versions(reads.keys);
  scan->set_processed_versions_size(reads.bytes);
  scan->set_total_versions(reads.versions);
  scan->set_get_snapshot_nanos(DetailNanos(times.snapshot));
  scan->set_read_index_confirm_wait_nanos(DetailNanos(times.read_index));
  scan->set_read_pool_schedule_wait_nanos(DetailNanos(times.schedule));
  scan->set_rocksdb_delete_skipped_count(engine.tombstones_skipped);
  scan->set_rocksdb_key_skipped_count(engine.keys_skipped);
  scan->set_rocksdb_block_cache_hit_count(engine.block_cache_hits);
  scan->set_rocksdb_block_read_count(engine.block_reads);
  scan->set_rocksdb_block_read_byte(engine.block_read_bytes);
  scan->set_rocksdb_block_read_nanos(engine.block_read_nanos);
}

void FillLegacyTimes(const ExecTimes& times, kvrpcpb::TimeDetail* out) {
  out->set_wait_wall_time_ms(DetailMillis(times.wait));
  out->set_process_wall_time_ms(DetailMillis(times.process));
  out->set_kv_read_wall_time_ms(DetailMillis(times.read));
  out->set_total_rpc_wall_time_ns(DetailNanos(times.total));
}

void FillLegacyExecDetails(const ExecTimes& times, const mvcc::ReadStats& reads,
                           kvrpcpb::ExecDetails* out) {
  FillLegacyTimes(times, out->mutable_time_detail());
  kvrpcpb::ScanInfo* write_cf = out->mutable_scan_detail()->mutable_write();
  write_cf->set_total(static_cast<std::int64_t>(reads.versions));
  write_cf->set_processed(static_cast<std::int64_t>(reads.keys));
  write_cf->set_read_bytes(static_cast<std::int64_t>(reads.bytes));
}

void FillTxnExecDetails(TxnCallKind kind, RequestTrace& trace, Instant now,
                        kvrpcpb::ExecDetailsV2* out) {
  using Stage = RequestTrace::Stage;
  using Counter = RequestTrace::Counter;
  trace.Enter(Stage::kWork, now);
  const bool is_write = kind == TxnCallKind::kPessimisticLock || kind == TxnCallKind::kWrite;
  const Duration work = trace.spent(Stage::kWork);
  const mvcc::ReadStats reads{.keys = trace.count(Counter::kKeysRead),
                              .bytes = trace.count(Counter::kBytesRead),
                              .versions = trace.count(Counter::kVersionsExamined)};
  const engine::ReadCounts engine{.tombstones_skipped = trace.count(Counter::kTombstonesSkipped),
                                  .keys_skipped = trace.count(Counter::kKeysSkipped),
                                  .block_cache_hits = trace.count(Counter::kBlockCacheHits),
                                  .block_reads = trace.count(Counter::kBlockReads),
                                  .block_read_bytes = trace.count(Counter::kBlockReadBytes),
                                  .block_read_nanos = trace.count(Counter::kBlockReadNanos)};
  FillExecDetails({.wait = trace.spent(Stage::kLatch) + trace.spent(Stage::kLease),
                   .snapshot = trace.spent(Stage::kLease),
                   .read_index = trace.spent(Stage::kLease),
                   .process = work,
                   .read = is_write ? Duration() : work,
                   .total = now - trace.begin()},
                  reads, engine, out);
  // client-go adds its own counters of request units only if this message is present.
  kvrpcpb::RUV2* units = out->mutable_ru_v2();
  if (kind == TxnCallKind::kGet) units->set_storage_processed_keys_get(reads.keys);
  if (kind == TxnCallKind::kBatchGet) units->set_storage_processed_keys_batch_get(reads.keys);
  if (!is_write) return;
  units->set_raftstore_store_write_trigger_wb_bytes(trace.count(Counter::kBytesProposed));
  kvrpcpb::WriteDetail* write = out->mutable_write_detail();
  write->set_latch_wait_nanos(DetailNanos(trace.spent(Stage::kLatch)));
  write->set_process_nanos(DetailNanos(work));
  write->set_store_batch_wait_nanos(DetailNanos(trace.spent(Stage::kQueue)));
  write->set_commit_log_nanos(DetailNanos(trace.spent(Stage::kReplicate)));
  write->set_apply_log_nanos(DetailNanos(trace.spent(Stage::kApply)));
  if (kind == TxnCallKind::kPessimisticLock) {
    write->set_pessimistic_lock_wait_nanos(DetailNanos(trace.spent(Stage::kLock)));
  }
}

}  // namespace rutile::rpc
