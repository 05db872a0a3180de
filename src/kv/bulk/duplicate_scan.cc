#include "kv/bulk/duplicate_scan.h"

#include <algorithm>
#include <utility>

#include "kv/gc/safe_point.h"
#include "kv/txn/txn_scheduler.h"
#include "mvcc/keys.h"

namespace rutile::kv {

DuplicateScan::DuplicateScan(store::RegionAccess& store, store::RequestHeader header,
                             DuplicateRequest request, const Limits& limits)
    : store_(store),
      header_(std::move(header)),
      range_(std::move(request.range)),
      limits_(limits),
      finder_(request.min_commit, request.key_only),
      position_(mvcc::LockKey(range_.lower)) {
  header_.is_query = true;
}

void DuplicateScan::NextPage(TxnDone<DuplicatePage> done) {
  const store::RequestHeader header = header_;  // The reader may change `header_` on its thread.
  store_.Read(header, [self = shared_from_this(), read = PageRead(), done = std::move(done)](
                          const store::ReadView* view, const store::RegionError* error) mutable {
    if (view == nullptr) return done(*error);
    // The first time slice runs on a thread that serves all clients, so it does no work.
    if (view->time_slice->is_first()) return view->time_slice->Yield();
    std::optional<TxnReply<DuplicatePage>> reply = self->ReadTimeSlice(*view, read);
    if (!reply) return view->time_slice->Yield();
    done(store::MakeDamageRetryable(view->region, *std::move(reply)));
  });
}

std::optional<TxnReply<DuplicatePage>> DuplicateScan::Open(const store::ReadView& view,
                                                           PageRead& read) {
  if (auto error = KeyOutside(view.region, range_.lower)) return *std::move(error);
  const Result<RegionMetadata> metadata = ReadRegionMetadata(view);
  if (!metadata.ok()) return metadata.status();
  if (auto error = CheckFlashback(metadata.value().flashback, view.region.id, {}))
    return *std::move(error);
  header_.epoch = view.region.epoch;
  engine::Bounds bounds = store::BoundsOf(view);
  if (!range_.upper.empty()) bounds.upper = std::min(bounds.upper, mvcc::LockKey(range_.upper));
  if (position_ >= bounds.upper) return DuplicatePage{.is_last = true};
  read.writes = view.snapshot.NewIterator(engine::ColumnFamily::kWrite, std::move(bounds));
  read.writes->Seek(position_);
  return std::nullopt;
}

std::optional<TxnReply<DuplicatePage>> DuplicateScan::ReadTimeSlice(const store::ReadView& view,
                                                                    PageRead& read) {
  if (read.writes == nullptr) {
    if (auto reply = Open(view, read)) return reply;
  }
  engine::Iterator& writes = *read.writes;
  for (; writes.Valid(); ++read.records) {
    if (read.page.bytes >= limits_.page_bytes || read.records >= limits_.page_records) {
      position_ = writes.key();
      return std::move(read.page);
    }
    if (view.time_slice->IsExhausted()) return std::nullopt;
    view.time_slice->CountRecord(writes.key().size() + writes.value().size());
    Result<std::optional<mvcc::Duplicate>> found = finder_.Step(view.snapshot, writes);
    if (!found.ok()) return found.status();
    if (!found.value()) continue;
    const mvcc::Duplicate& added = read.page.duplicates.emplace_back(*std::move(found).value());
    const std::size_t bytes = sizeof added + added.key.size() + added.value.size();
    read.page.bytes += bytes;
    view.time_slice->CountLookup(added.value.size());
    view.time_slice->CountResponseBytes(bytes);
  }
  if (Status status = writes.status(); !status.ok()) return status;
  read.page.is_last = true;
  return std::move(read.page);
}

}  // namespace rutile::kv
