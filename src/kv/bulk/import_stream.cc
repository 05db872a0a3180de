#include "kv/bulk/import_stream.h"

#include <fmt/core.h>

#include <utility>

#include "kv/raw/raw_value.h"

namespace rutile::kv {
namespace {

// The approximate number of bytes that a pair adds to a command besides its key and value.
constexpr std::size_t kPairOverhead = 32;
constexpr int kMaxQueuedBatches = 4;
// The memory that an SST writer keeps for each pair until it builds the Bloom filter.
constexpr std::size_t kFilterBytesPerPair = 8;

Status ImportQuotaError(const MemoryQuota& quota) {
  return Status(Code::kResourceExhausted,
                fmt::format("ServerIsBusy: imports waiting to be ingested have reached the limit "
                            "of {} bytes; send fewer concurrently",
                            quota.limit_bytes()));
}

}  // namespace

ImportStream::ImportStream(Options options)
    : kind_(options.kind),
      ttl_clock_(options.ttl_clock),
      quota_(std::move(options.quota)),
      idle_memory_(options.idle_memory),
      batch_bytes_(options.batch_bytes),
      keeps_batches_(options.keeps_batches),
      executor_(options.executor),
      pacer_(options.pacer) {
  if (options.writer == nullptr) return;
  output_ = std::make_shared<Output>();
  output_->writer = std::move(options.writer);
  output_->on_progress = std::move(options.on_progress);
}

ImportStream::~ImportStream() {
  if (!has_ssts_ || output_ == nullptr) return;
  executor_->Post([output = std::move(output_)] { output->writer->Abandon(); });
}

Status ImportStream::Add(std::string_view key, std::optional<std::string_view> value,
                         mvcc::Timestamp commit) {
  return AddPair(
      {.key = key, .value = value.value_or(""), .time = commit.value(), .is_deleted = !value});
}

Status ImportStream::AddRaw(std::string_view key, std::optional<std::string_view> value,
                            std::uint64_t ttl_seconds) {
  if (!value) return AddPair({.key = key, .time = kExpiryOfDeletedKey});
  if (ttl_seconds == 0) return AddPair({.key = key, .value = *value});
  if (has_ssts_) {
    return Status(Code::kInvalidArgument,
                  "a large import that began without a TTL cannot continue with one; send the "
                  "pairs with a TTL in a separate stream");
  }
  if (!ttl_clock_->IsWallTimeKnown()) return UnknownTimeError();
  output_ = nullptr;
  const std::uint64_t expiry = ExpiryAfter(ttl_clock_->WallMillis() / 1000, ttl_seconds);
  return AddPair({.key = key, .value = *value, .time = expiry});
}

Status ImportStream::AddPair(const pairs::Pair& pair) {
  RUTILE_RETURN_IF_ERROR(CheckImportedPair(kind_, pair));
  if (output_ == nullptr && !keeps_batches_) return {};
  const std::size_t bytes = pair.key.size() + pair.value.size() + kPairOverhead;
  const bool is_full = !batches_.empty() && batches_.back().charge.bytes() + bytes > batch_bytes_;
  if (is_full && output_ != nullptr) {
    // The buffers of the two SSTs are about as large as a batch each.
    const std::size_t buffers = has_ssts_ ? 0 : 2 * batch_bytes_;
    const std::size_t filters = std::exchange(uncharged_pairs_, 0) * kFilterBytesPerPair;
    if (!writer_charge_.TryGrow(*quota_, buffers + filters)) return ImportQuotaError(*quota_);
    WriteBatch();
  }
  if (is_full || batches_.empty()) {
    batches_.push_back({.quota = quota_, .charge = {*quota_, idle_memory_}, .kind = kind_});
  }
  ImportBatch& batch = batches_.back();
  if (!batch.charge.TryGrow(bytes)) return ImportQuotaError(*quota_);
  ++uncharged_pairs_;
  pairs::Append(pair, &batch.list);
  return {};
}

bool ImportStream::is_backlogged() const {
  return output_ != nullptr && output_->queued_batches >= kMaxQueuedBatches;
}

void ImportStream::WriteBatch() {
  has_ssts_ = true;
  ++output_->queued_batches;
  executor_->Post([output = output_, executor = executor_, pacer = pacer_,
                   batch = std::move(batches_.front())] {
    const Instant began = pacer->Now();
    output->writer->Append(batch.list);
    // The batch counts as queued during the pause, which holds the client back.
    pacer->Continue(admission::Work::kImport, began, *executor, [weak = std::weak_ptr(output)] {
      const std::shared_ptr<Output> open = weak.lock();
      if (open == nullptr) return;
      --open->queued_batches;
      if (open->on_progress) open->on_progress();
    });
  });
  batches_.clear();
}

void ImportStream::FinishSsts(UniqueFunction<void(Result<StagedSsts>)> done) {
  WriteBatch();
  executor_->Post([output = std::move(output_), executor = executor_, pacer = pacer_,
                   done = std::move(done)]() mutable {
    const Instant began = pacer->Now();
    pacer->Continue(admission::Work::kImport, began, *executor,
                    [ssts = output->writer->Finish(), done = std::move(done)]() mutable {
                      done(std::move(ssts));
                    });
  });
}

std::optional<std::deque<ImportBatch>> ImportStream::TakeBatches() {
  if (!keeps_batches_) return std::nullopt;
  return std::move(batches_);
}

}  // namespace rutile::kv
