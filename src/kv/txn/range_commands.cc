#include "kv/txn/range_commands.h"

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <functional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "codec/boundaries.h"
#include "codec/memcomparable.h"
#include "kv/changes/timestamped_writes.h"
#include "kv/txn/range_removal.h"
#include "kv/txn/shared_range_removal.h"

namespace rutile::kv {

struct RangeCommands::Destruction {
  // The extra part ends in DestroyRange(), so that it also replies if this store leads no region.
  Destruction(std::vector<RegionRange> all, bool has_raw_keys, TxnDone<RangeRemoved> done)
      : parts(std::move(all)), is_raw(has_raw_keys), results(parts.size() + 1, std::move(done)) {}

  const std::vector<RegionRange> parts;
  const bool is_raw;
  std::atomic<std::size_t> next = 0;  // The index of the first part that has not begun.
  RangeRemoval results;
};

RangeCommands::RangeCommands(const Deps& deps)
    : store_(deps.store),
      executor_(deps.executor),
      validator_(deps.validator),
      reads_(deps.reads),
      scheduler_(deps.scheduler),
      locks_(deps.locks),
      timestamped_writes_(deps.timestamped_writes),
      api_(deps.api),
      verifier_(deps.store, deps.ts_limit) {}

void RangeCommands::DeleteRange(const store::RequestHeader& header, std::string_view start,
                                std::string_view end, bool notify_only,
                                TxnDone<RangeRemoved> done) {
  if (Status status = validator_.CheckRange(start, end); !status.ok()) {
    return done(std::move(status));
  }
  KeyRange range{.lower = codec::EncodeMemcomparable(start),
                 .upper = end.empty() ? "" : codec::EncodeMemcomparable(end)};
  // A client knows a raw boundary only in its rounded form, which lies beyond the region.
  if (const std::optional<store::LeaseState> replica = store_.GetLeaseState(header.region);
      replica && range.upper == codec::RoundUpBoundary(replica->region->end_key)) {
    range.upper = replica->region->end_key;
  }
  if (notify_only) return reads_.CheckRemovable(header, std::move(range), std::move(done));
  Remove(header, range, /*is_raw=*/false, std::move(done));
}

void RangeCommands::DestroyRange(std::string_view start, std::string_view end, bool is_raw,
                                 TxnDone<RangeRemoved> done) {
  Status status = validator_.CheckRange(start, end);
  // An unbounded range is most likely a mistake.
  if (start.empty() || end.empty()) {
    status =
        Status(Code::kInvalidArgument, "a range to destroy needs both a start key and an end key");
  }
  if (!status.ok()) return done(std::move(status));
  const KeyRange range{.lower = codec::EncodeMemcomparable(start),
                       .upper = codec::EncodeMemcomparable(end)};
  Result<std::vector<RegionRange>> parts = SplitByLedRegions(store_.ListLeaseStates(), range);
  if (!parts.ok()) return done(parts.status());
  // A table may have thousands of regions, whose scans must not crowd out other long reads.
  constexpr std::size_t kConcurrentParts = 16;
  const auto destruction =
      std::make_shared<Destruction>(std::move(parts).value(), is_raw, std::move(done));
  for (std::size_t i = 0; i < kConcurrentParts; ++i) DestroyNextPart(destruction);
  destruction->results.End({}, RangeRemoved{});
}

void RangeCommands::DestroyNextPart(const std::shared_ptr<Destruction>& destruction) {
  const std::size_t index = destruction->next++;
  if (index >= destruction->parts.size()) return;
  const RegionRange& part = destruction->parts[index];
  // The epoch may have changed while the part waited. It is enough that the region contains it.
  const RegionId region = part.header.region;
  Remove({.region = region, .context = {.requester = {.level = admission::Level::kLow}}},
         part.range, destruction->is_raw,
         [this, destruction, region](TxnReply<RangeRemoved> reply) {
           if (destruction->next < destruction->parts.size()) {
             executor_.Post([this, destruction] { DestroyNextPart(destruction); });
           }
           destruction->results.End(region, std::move(reply));
         });
}

void RangeCommands::Remove(const store::RequestHeader& header, const KeyRange& range, bool is_raw,
                           TxnDone<RangeRemoved> done) {
  if (api_ == codec::ApiVersion::kV1 && !is_raw) {
    return RemoveAmongRawKeys({.store = store_,
                               .executor = executor_,
                               .scheduler = scheduler_,
                               .timestamped_writes = timestamped_writes_,
                               .propose = std::bind_front(&RangeCommands::ProposeRemoval, this)},
                              header, range, std::move(done));
  }
  store::Command command = RemovalCommand(range);
  // The column families of the command tell change feeds which kind of keys it deletes.
  std::erase_if(command.mutations, [&](const store::Mutation& mutation) {
    return is_raw && mutation.family != engine::ColumnFamily::kDefault;
  });
  ProposeRemoval(header, range, std::move(command), std::move(done));
}

void RangeCommands::ProposeRemoval(const store::RequestHeader& header, const KeyRange& range,
                                   store::Command command, TxnDone<RangeRemoved> done) {
  WriteWithTimestamp(store_, timestamped_writes_, header, std::move(command),
                     [this, range, locks = locks_, region = header.region,
                      done = std::move(done)](store::WriteOutcome outcome) mutable {
                       if (auto* error = std::get_if<store::RegionError>(&outcome)) {
                         return done(std::move(*error));
                       }
                       scheduler_.memory_locks().DropIf(region, [&](const std::string& key) {
                         return range.Contains(codec::EncodeMemcomparable(key));
                       });
                       locks->OnLocksRemoved(region);
                       done(RangeRemoved{});
                     });
}

void RangeCommands::PrepareFlashback(const store::RequestHeader& header,
                                     RegionFlashback::Request request,
                                     TxnDone<FlashbackDone> done) {
  RunFlashback(header, RegionFlashback::Prepare, std::move(request), std::move(done));
}

void RangeCommands::Flashback(const store::RequestHeader& header, RegionFlashback::Request request,
                              TxnDone<FlashbackDone> done) {
  RunFlashback(header, RegionFlashback::Run, std::move(request), std::move(done));
}

void RangeCommands::RunFlashback(const store::RequestHeader& header, FlashbackPhase phase,
                                 RegionFlashback::Request request, TxnDone<FlashbackDone> done) {
  if (Status status = validator_.CheckRange(request.lower, request.upper); !status.ok()) {
    return done(std::move(status));
  }
  const mvcc::Timestamp highest = std::max(request.start_ts, request.commit_ts);
  if (!verifier_.Allows(highest)) {
    return verifier_.VerifyAndRetry(highest, std::move(done), this, &RangeCommands::RunFlashback,
                                    header, phase, std::move(request));
  }
  phase({.store = store_, .scheduler = scheduler_, .locks = *locks_, .executor = executor_}, header,
        std::move(request), [done = std::move(done)](TxnScheduler::Completion completion) mutable {
          if (auto* error = std::get_if<store::RegionError>(&completion)) {
            return done(std::move(*error));
          }
          if (auto* status = std::get_if<Status>(&completion)) return done(std::move(*status));
          done(FlashbackDone{});
        });
}

}  // namespace rutile::kv
