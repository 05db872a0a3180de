#include "kv/txn/range_commands.h"

#include <algorithm>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "codec/memcomparable.h"
#include "kv/changes/timestamped_writes.h"
#include "kv/txn/range_removal.h"

namespace rutile::kv {

RangeCommands::RangeCommands(const Deps& deps)
    : store_(deps.store),
      executor_(deps.executor),
      validator_(deps.validator),
      reads_(deps.reads),
      scheduler_(deps.scheduler),
      locks_(deps.locks),
      timestamped_writes_(deps.timestamped_writes),
      verifier_(deps.store, deps.ts_limit) {}

void RangeCommands::DeleteRange(const store::RequestHeader& header, std::string_view start,
                                std::string_view end, bool notify_only,
                                TxnDone<RangeRemoved> done) {
  if (Status status = validator_.CheckRange(start, end); !status.ok()) {
    return done(std::move(status));
  }
  KeyRange range{.lower = codec::EncodeMemcomparable(start),
                 .upper = end.empty() ? "" : codec::EncodeMemcomparable(end)};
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
  const Result<std::vector<RegionRange>> parts = SplitByLedRegions(store_.ListLeaseStates(), range);
  if (!parts.ok()) return done(parts.status());
  // The extra part ends below, so that the reply is also sent if this store leads no region.
  const auto removal = std::make_shared<RangeRemoval>(parts.value().size() + 1, std::move(done));
  for (const auto& [header, part] : parts.value()) {
    Remove(header, part, is_raw, [removal, region = header.region](TxnReply<RangeRemoved> reply) {
      removal->End(region, std::move(reply));
    });
  }
  removal->End({}, RangeRemoved{});
}

void RangeCommands::Remove(const store::RequestHeader& header, const KeyRange& range, bool is_raw,
                           TxnDone<RangeRemoved> done) {
  store::Command command = RemovalCommand(range);
  // The column families of the command tell change feeds which kind of keys it deletes.
  std::erase_if(command.mutations, [&](const store::Mutation& mutation) {
    return is_raw && mutation.family != engine::ColumnFamily::kDefault;
  });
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
