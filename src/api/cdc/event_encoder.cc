#include "api/cdc/event_encoder.h"

#include <algorithm>
#include <variant>

#include "api/common/convert.h"
#include "base/check.h"

namespace rutile::rpc::cdc {
namespace {

// These are upper bounds for the encoded size of the tags, lengths and numbers.
constexpr std::size_t kEventOverheadBytes = 48;
constexpr std::size_t kRowOverheadBytes = 96;
constexpr std::size_t kRegionIdBytes = 10;

constexpr std::size_t kMaxResolvedRegions =
    (EventEncoder::kMaxMessageBytes - kEventOverheadBytes) / kRegionIdBytes;

FeedError::Reason FeedReasonOf(feed::Refused::Reason reason) {
  switch (reason) {
    case feed::Refused::Reason::kBelowSafePoint: return FeedError::BELOW_SAFE_POINT;
    case feed::Refused::Reason::kNoRawHistory: return FeedError::NO_RAW_HISTORY;
    case feed::Refused::Reason::kLateCommit: return FeedError::LATE_COMMIT;
  }
  RUTILE_UNREACHABLE();
}

struct FeedErrorWriter {
  RegionId region;

  cdcpb::Error operator()(const store::RegionError& error) const {
    errorpb::Error all;
    ToProto(error, &all);
    cdcpb::Error out;
    if (all.has_not_leader()) {
      out.mutable_not_leader()->Swap(all.mutable_not_leader());
    } else if (all.has_region_not_found()) {
      out.mutable_region_not_found()->Swap(all.mutable_region_not_found());
    } else if (all.has_epoch_not_match()) {
      out.mutable_epoch_not_match()->Swap(all.mutable_epoch_not_match());
    } else if (all.has_server_is_busy()) {
      out.mutable_server_is_busy()->Swap(all.mutable_server_is_busy());
    } else {
      // The protocol has no other region errors. Consumers retry after this one.
      out.mutable_server_is_busy()->set_reason(all.message());
    }
    return out;
  }
  cdcpb::Error operator()(const feed::Duplicate& /*duplicate*/) const {
    cdcpb::Error out;
    out.mutable_duplicate_request()->set_region_id(region.value());
    return out;
  }
  cdcpb::Error operator()(const feed::Congested& /*congested*/) const {
    cdcpb::Error out;
    out.mutable_congested()->set_region_id(region.value());
    return out;
  }
  cdcpb::Error operator()(const feed::Refused& refused) const {
    cdcpb::Error out = FinalFeedError(refused.message);
    out.mutable_extension()->set_reason(FeedReasonOf(refused.reason));
    out.mutable_extension()->set_earliest_ts(refused.earliest.value());
    return out;
  }
};

std::size_t MaxEncodedBytes(const feed::Row& row) {
  return kRowOverheadBytes + row.key.size() + (row.value ? row.value->size() : 0) +
         (row.old_value ? row.old_value->size() : 0);
}

void MoveRowToProto(feed::Row row, bool is_extended, cdcpb::Event::Row* out) {
  out->set_type(cdcpb::Event::COMMITTED);
  out->set_op_type(row.value ? cdcpb::Event::Row::PUT : cdcpb::Event::Row::DELETE);
  out->set_start_ts(row.start_ts.value());
  out->set_commit_ts(row.commit_ts.value());
  out->set_expire_ts_unix_secs(row.expires_at);
  out->set_txn_source(row.source);
  out->set_key(std::move(row.key));
  if (row.value) out->set_value(*std::move(row.value));
  if (!row.old_value) return;
  out->set_old_value(*std::move(row.old_value));
  if (is_extended) out->mutable_extension()->set_has_old_value(true);
}

FeedBulkChange::Kind BulkKindOf(kv::BulkChange::Kind kind) {
  switch (kind) {
    case kv::BulkChange::Kind::kUnknown: return FeedBulkChange::UNKNOWN;
    case kv::BulkChange::Kind::kDeleteRange: return FeedBulkChange::DELETE_RANGE;
    case kv::BulkChange::Kind::kImport: return FeedBulkChange::IMPORT;
  }
  RUTILE_UNREACHABLE();
}

}  // namespace

cdcpb::Error ToFeedError(const feed::EndReason& reason, RegionId region) {
  return std::visit(FeedErrorWriter{region}, reason);
}

// TiCDC retries every other error, and prints only this text.
cdcpb::Error FinalFeedError(const std::string& message) {
  cdcpb::Error error;
  error.mutable_compatibility()->set_required_version("none: " + message);
  error.mutable_extension()->set_message(message);
  return error;
}

// TiCDC looks at `server_is_busy` before `compatibility`, which would stop all the changefeeds that
// share its client.
cdcpb::Error DeniedFeedError(const std::string& message) {
  cdcpb::Error error = FinalFeedError(message);
  error.mutable_server_is_busy()->set_reason(message);
  return error;
}

void EventEncoder::AddHello(const FeedHello& hello) {
  FlushResolved();
  *messages_.emplace_back().mutable_hello() = hello;
  room_ = 0;
}

void EventEncoder::AddRows(feed::RegistrationId id, std::vector<feed::Row> rows, bool is_extended) {
  cdcpb::Event::Entries* entries = nullptr;
  for (feed::Row& row : rows) {
    const std::size_t bytes = MaxEncodedBytes(row);
    if (entries != nullptr && bytes <= room_) {
      room_ -= bytes;
    } else {
      entries = AddEvent(id, bytes).mutable_entries();
    }
    MoveRowToProto(std::move(row), is_extended, entries->add_entries());
  }
}

void EventEncoder::AddBulk(const feed::Bulk& bulk) {
  const std::size_t bytes = kRowOverheadBytes + bulk.range.lower.size() + bulk.range.upper.size();
  FeedBulkChange& out = *AddEvent(bulk.id, bytes).mutable_bulk_change();
  out.set_kind(BulkKindOf(bulk.kind));
  out.set_start_key(bulk.range.lower);
  out.set_end_key(bulk.range.upper);
  out.set_first_ts(bulk.first_ts.value());
  out.set_last_ts(bulk.last_ts.value());
}

void EventEncoder::AddInitialized(feed::RegistrationId id) {
  cdcpb::Event& event = AddEvent(id, kRowOverheadBytes);
  event.mutable_entries()->add_entries()->set_type(cdcpb::Event::INITIALIZED);
}

void EventEncoder::AddResolved(feed::RegistrationId id, mvcc::Timestamp ts) {
  if (ts == mvcc::Timestamp()) return;
  if (!dialect_.batches_resolved_ts) return AddEvent(id, 0).set_resolved_ts(ts.value());
  resolved_[{ts, dialect_.is_multiplexed ? id.request : 0}].push_back(id.region);
}

void EventEncoder::AddError(feed::RegistrationId id, cdcpb::Error error) {
  AddEvent(id, error.ByteSizeLong()).mutable_error()->Swap(&error);
}

std::vector<cdcpb::ChangeDataEvent> EventEncoder::Take() {
  FlushResolved();
  room_ = 0;
  return std::exchange(messages_, {});
}

cdcpb::Event& EventEncoder::AddEvent(feed::RegistrationId id, std::size_t bytes) {
  FlushResolved();
  bytes += kEventOverheadBytes;
  if (bytes > room_) {
    messages_.emplace_back();
    room_ = kMaxMessageBytes;
  }
  room_ -= std::min(bytes, room_);
  cdcpb::Event& event = *messages_.back().add_events();
  event.set_region_id(id.region.value());
  event.set_request_id(id.request);
  return event;
}

void EventEncoder::FlushResolved() {
  for (const auto& [key, regions] : resolved_) {
    for (std::size_t i = 0; i < regions.size(); ++i) {
      if (i % kMaxResolvedRegions == 0) {
        cdcpb::ResolvedTs& resolved = *messages_.emplace_back().mutable_resolved_ts();
        resolved.set_ts(key.first.value());
        resolved.set_request_id(key.second);
      }
      messages_.back().mutable_resolved_ts()->add_regions(regions[i].value());
    }
    room_ = 0;
  }
  resolved_.clear();
}

}  // namespace rutile::rpc::cdc
