#include "kv/bulk/imports.h"

#include <fmt/core.h>

#include <utility>
#include <variant>

#include "codec/integers.h"
#include "codec/keys.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::kv {
namespace {

// The approximate number of bytes that a pair adds to a command besides its key and value.
constexpr std::size_t kPairOverhead = 32;

void PutRecord(engine::ColumnFamily family, std::string_view key, mvcc::Timestamp at,
               std::string value, store::Command* command) {
  command->mutations.push_back({.family = family,
                                .key = std::string(codec::UserKey(mvcc::VersionKey(key, at))),
                                .value = std::move(value)});
}

store::Command CommandOfBatch(std::string_view batch) {
  store::Command command;
  for (codec::Reader reader(batch); !reader.Done();) {
    const std::string_view key = reader.Bytes();
    const std::string_view value = reader.Bytes();
    const mvcc::Timestamp commit(reader.Fixed64());
    mvcc::Write write{.kind = static_cast<mvcc::Write::Kind>(reader.Fixed8()), .start_ts = commit};
    if (value.size() > mvcc::kShortValueMaxBytes) {
      PutRecord(engine::ColumnFamily::kDefault, key, commit, std::string(value), &command);
    } else if (write.kind == mvcc::Write::Kind::kPut) {
      write.short_value = value;
    }
    PutRecord(engine::ColumnFamily::kWrite, key, commit, mvcc::EncodeWrite(write), &command);
  }
  return command;
}

}  // namespace

// The state of one Ingest() call.
struct Imports::Ingestion {
  store::RequestHeader header = {};
  std::vector<std::string> ids = {};  // The remaining ids. The last one is in progress.
  std::unique_ptr<StagedImport> staged = {};
  TxnDone<Ingested> done = {};
};

Status Imports::StagedImport::Add(std::string_view key, std::optional<std::string_view> value,
                                  mvcc::Timestamp commit) {
  if (key.empty() || commit.IsZero()) {
    return Status(Code::kInvalidArgument, "a pair to import needs a key and a commit timestamp");
  }
  const std::size_t bytes = key.size() + value.value_or("").size() + kPairOverhead;
  if (!charge_.TryGrow(*quota_, bytes)) {
    return Status(Code::kResourceExhausted,
                  fmt::format("ServerIsBusy: imports waiting to be ingested have reached the limit "
                              "of {} bytes; send fewer concurrently",
                              quota_->limit_bytes()));
  }
  if (batches_.empty() || batches_.back().size() + bytes > batch_bytes_) batches_.emplace_back();
  std::string* batch = &batches_.back();
  codec::PutBytes(batch, key);
  codec::PutBytes(batch, value.value_or(""));
  codec::PutFixed64(batch, commit.value());
  batch->push_back(static_cast<char>(value ? mvcc::Write::Kind::kPut : mvcc::Write::Kind::kDelete));
  return {};
}

std::unique_ptr<Imports::StagedImport> Imports::Begin(RegionId region) {
  const std::optional<store::LeaseState> lease_state = store_.GetLeaseState(region);
  if (!lease_state || !lease_state->is_leader) return nullptr;
  return std::unique_ptr<StagedImport>(new StagedImport(quota_, options_.batch_bytes));
}

void Imports::Retain(const std::string& id, std::unique_ptr<StagedImport> staged) {
  std::uint64_t timer = 0;
  {
    MutexLock lock(mutex_);
    timer = staged->timer_ = ++last_timer_;
    staged_[id].swap(staged);
  }
  executor_.PostAfter(options_.ttl, [weak = weak_from_this(), id, timer] {
    if (const auto self = weak.lock()) self->Expire(id, timer);
  });
}

void Imports::Expire(const std::string& id, std::uint64_t timer) {
  std::unique_ptr<StagedImport> expired;  // It is freed after the lock is released.
  MutexLock lock(mutex_);
  const auto found = staged_.find(id);
  if (found == staged_.end() || found->second->timer_ != timer) return;
  expired = std::move(found->second);
  staged_.erase(found);
}

std::unique_ptr<Imports::StagedImport> Imports::Extract(const std::string& id) {
  MutexLock lock(mutex_);
  auto found = staged_.extract(id);
  return found.empty() ? nullptr : std::move(found.mapped());
}

void Imports::Ingest(const store::RequestHeader& header, std::vector<std::string> ids,
                     TxnDone<Ingested> done) {
  auto ingestion = std::make_unique<Ingestion>(
      Ingestion{.header = header, .ids = {ids.rbegin(), ids.rend()}, .done = std::move(done)});
  executor_.Post([self = shared_from_this(), ingestion = std::move(ingestion)]() mutable {
    self->WriteNextBatch(std::move(ingestion));
  });
}

void Imports::WriteNextBatch(std::unique_ptr<Ingestion> ingestion) {
  while (ingestion->staged == nullptr || ingestion->staged->batches_.empty()) {
    if (ingestion->staged != nullptr) ingestion->ids.pop_back();
    if (ingestion->ids.empty()) return ingestion->done(Ingested{});
    ingestion->staged = Extract(ingestion->ids.back());
    if (ingestion->staged != nullptr) continue;
    // A region error takes precedence. Otherwise a client with a stale route would send the import
    // to this store again.
    return store_.Read(ingestion->header, [done = std::move(ingestion->done)](
                                              const store::ReadView* data,
                                              const store::RegionError* error) mutable {
      if (data == nullptr) return done(*error);
      done(Status(Code::kNotFound,
                  "import not found: this node was not the leader when it arrived, the node has "
                  "restarted, or the import has expired; write it again"));
    });
  }
  const store::RequestHeader header = ingestion->header;
  store::Command command = CommandOfBatch(ingestion->staged->batches_.front());
  store_.Write(header, std::move(command),
               [self = shared_from_this(),
                ingestion = std::move(ingestion)](store::WriteOutcome outcome) mutable {
                 self->OnWritten(std::move(ingestion), std::move(outcome));
               });
}

void Imports::OnWritten(std::unique_ptr<Ingestion> ingestion, store::WriteOutcome outcome) {
  if (auto* error = std::get_if<store::RegionError>(&outcome)) {
    if (std::holds_alternative<store::ServerIsBusy>(*error)) {
      Retain(ingestion->ids.back(), std::move(ingestion->staged));
    }
    return ingestion->done(std::move(*error));
  }
  ingestion->staged->batches_.pop_front();
  executor_.Post([self = shared_from_this(), ingestion = std::move(ingestion)]() mutable {
    self->WriteNextBatch(std::move(ingestion));
  });
}

}  // namespace rutile::kv
