#pragma once

#include <cstdint>
#include <type_traits>

#include "base/diagnostics/request_trace.h"
#include "base/time.h"
#include "engine/read_meter.h"
#include "mvcc/reader.h"
#include "proto/exec_details.pb.h"
#include "proto/kvrpcpb.pb.h"

// These functions fill the execution details of responses. TiDB shows them in EXPLAIN ANALYZE, the
// slow log and statement summaries, computes request units from the bytes that were read and the
// processing time, and enforces tidb_max_keys_read with the number of keys.
namespace rutile::rpc {

// Where a request has spent its time.
struct ExecTimes {
  Duration wait = {};        // It waited this long before processing began.
  Duration snapshot = {};    // This part of `wait` went into getting a snapshot.
  Duration read_index = {};  // This part of `snapshot` went into a ReadIndex.
  Duration schedule = {};    // This part of `wait` was spent in the queue of a query thread.
  Duration process = {};
  Duration read = {};     // This part of `process` read from storage.
  Duration suspend = {};  // Other requests ran for this long between its steps.
  Duration total = {};
};

void FillExecDetails(const ExecTimes& times, const mvcc::ReadStats& reads,
                     const engine::ReadCounts& engine, kvrpcpb::ExecDetailsV2* out);
// These two fill the older forms of the same details. Only coprocessor responses have them.
void FillLegacyTimes(const ExecTimes& times, kvrpcpb::TimeDetail* out);
void FillLegacyExecDetails(const ExecTimes& times, const mvcc::ReadStats& reads,
                           kvrpcpb::ExecDetails* out);

// The kinds of transactional calls whose details differ.
enum class TxnCallKind : std::uint8_t { kGet, kBatchGet, kOtherRead, kPessimisticLock, kWrite };

template <class Response>
constexpr TxnCallKind TxnCallKindOf() {
  if (std::is_same_v<Response, kvrpcpb::GetResponse>) return TxnCallKind::kGet;
  if (std::is_same_v<Response, kvrpcpb::BatchGetResponse>) return TxnCallKind::kBatchGet;
  if (std::is_same_v<Response, kvrpcpb::BufferBatchGetResponse> ||
      std::is_same_v<Response, kvrpcpb::ScanLockResponse>) {
    return TxnCallKind::kOtherRead;
  }
  return std::is_same_v<Response, kvrpcpb::PessimisticLockResponse> ? TxnCallKind::kPessimisticLock
                                                                    : TxnCallKind::kWrite;
}

// Fills the details of a transactional call that ends at `now` from its trace.
void FillTxnExecDetails(TxnCallKind kind, RequestTrace& trace, Instant now,
                        kvrpcpb::ExecDetailsV2* out);

}  // namespace rutile::rpc
