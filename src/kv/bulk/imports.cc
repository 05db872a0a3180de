#include "kv/bulk/imports.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>
#include <variant>

#include "base/exceptions.h"
#include "codec/keys.h"
#include "kv/changes/timestamped_writes.h"
#include "kv/fence/write_fences.h"

namespace rutile::kv {
namespace {

store::Command CommandOfBatch(const ImportBatch& batch) {
  store::Command command{.is_import = true};
  const std::vector<pairs::Pair> decoded = pairs::DecodeList(batch.list).value();
  for (const pairs::Pair& pair : decoded) {
    ImportRecords records = RecordsOf(batch.kind, pair);
    const auto put = [&](engine::ColumnFamily family, std::optional<std::string>& value) {
      if (!value) return;
      command.mutations.push_back({.family = family,
                                   .key = std::string(codec::UserKey(records.key)),
                                   .value = *std::move(value)});
    };
    put(engine::ColumnFamily::kDefault, records.default_value);
    put(engine::ColumnFamily::kWrite, records.write_value);
  }
  return command;
}

std::string StagedId(const std::string& id, Imports::Variant variant) {
  return variant == 0 ? id : fmt::format("{}/variant-{}", id, variant);
}

Status NoIngestionError() {
  return Status(Code::kFailedPrecondition,
                "ingesting SSTs needs cluster version 6; upgrade all nodes first");
}

// Returns whether no client repeats an ingestion of downloads or raw pairs after this reply.
bool EndsImport(const TxnReply<Ingested>& reply) {
  const auto* error = std::get_if<store::RegionError>(&reply);
  if (error != nullptr) return std::holds_alternative<store::EpochNotMatch>(*error);
  return true;
}

// Divides a list of pairs into lists that each take about a millisecond to write. A malformed list
// stays whole, so that its writer reports it.
std::deque<std::string_view> DivideList(std::string_view list) {
  constexpr std::size_t kPartBytes = std::size_t{128} << 10;
  const Result<std::vector<pairs::Pair>> decoded = pairs::DecodeList(list);
  if (!decoded.ok()) return {list};
  std::deque<std::string_view> parts;
  std::size_t bytes = 0;
  for (const pairs::Pair& pair : decoded.value()) {
    bytes += pair.record.size();
    if (bytes < std::min(kPartBytes, list.size())) continue;
    parts.push_back(list.substr(0, bytes));
    list.remove_prefix(std::exchange(bytes, 0));
  }
  return parts;
}

}  // namespace

// The state of one StageList() call.
struct Imports::ListStaging {
  std::string id = {};
  std::deque<std::string_view> parts = {};  // These have yet to be written.
  std::unique_ptr<ImportSstWriter> writer = {};
  Executor* executor = nullptr;
  StatusDone done = {};
};

// The state of one Ingest() call.
struct Imports::Ingestion {
  store::RequestHeader header = {};
  std::vector<std::string> ids = {};
  std::size_t next = 0;                   // The index of the next id to look at.
  std::deque<ImportBatch> batches = {};   // The rest of the import before that one.
  std::vector<std::string> sst_ids = {};  // The ids so far that were not in memory.
  TxnDone<Ingested> done = {};
};

Imports::Imports(const Options& options, Deps deps)
    : options_(options),
      deps_(std::move(deps)),
      quota_(std::make_shared<MemoryQuota>(options.max_bytes)),
      sst_quota_(std::make_shared<MemoryQuota>(options.max_sst_bytes)),
      ingester_(std::make_shared<SstIngester>(
          SstIngester::Deps{.store = deps_.store,
                            .engine = deps_.engine,
                            .files = deps_.files,
                            .writes = deps_.raw_writes,
                            .executor = executor(),
                            .max_entry_bytes = options.batch_bytes,
                            .timestamped_writes = deps_.timestamped_writes},
          options.ttl, deps_.random)),
      restoring_(deps_.store.clock()) {
  if (options.idle_memory != nullptr) options.idle_memory->AddLender(quota_);
}

Status Imports::Open() {
  return ingester_->Open([weak = weak_from_this()](const std::string& id) {
    if (const auto self = weak.lock()) self->Extract(id);
  });
}

// --- Staging.

std::unique_ptr<ImportSstWriter> Imports::NewSstWriter(ImportKind kind,
                                                       ImportSstWriter::PairCheck check,
                                                       Executor** executor) {
  const std::uint64_t number = next_writer_++;
  const std::size_t others = deps_.executors.size() - 1;
  *executor = deps_.executors[others == 0 ? 0 : 1 + number % others];
  return std::make_unique<ImportSstWriter>(
      ImportSstWriter::Deps{.store = deps_.store, .engine = deps_.engine, .files = deps_.files},
      kind, StagedStem(number), sst_quota_, std::move(check));
}

std::unique_ptr<ImportStream> Imports::Begin(RegionId region, std::function<void()> on_progress,
                                             ImportKind kind) {
  const std::optional<store::LeaseState> lease_state = deps_.store.GetLeaseState(region);
  // client-java sends raw pairs only once, even if the leader changes, so followers keep them too.
  const bool keeps_batches = (lease_state && lease_state->is_leader) ||
                             (kind != ImportKind::kTransactional && can_ingest_ssts());
  ImportStream::Options options{
      .kind = kind,
      .ttl_clock = deps_.ttl_clock != nullptr ? deps_.ttl_clock : &deps_.store.clock(),
      .quota = quota_,
      .idle_memory = options_.idle_memory,
      .batch_bytes = options_.batch_bytes,
      .keeps_batches = keeps_batches,
      .pacer = &deps_.store.pacer(),
      .on_progress = std::move(on_progress)};
  if (can_ingest_ssts()) {
    options.writer = NewSstWriter(kind, /*check=*/nullptr, &options.executor);
  }
  return std::make_unique<ImportStream>(std::move(options));
}

void Imports::Stage(const std::string& id, std::unique_ptr<ImportStream> stream, StatusDone done) {
  if (stream->has_ssts()) {
    return stream->FinishSsts(
        [self = shared_from_this(), id, done = std::move(done)](Result<StagedSsts> ssts) mutable {
          self->RetainSsts(id, std::move(ssts), std::move(done));
        });
  }
  if (auto batches = stream->TakeBatches()) RetainBatches(id, *std::move(batches));
  done(Status());
}

void Imports::StageList(const std::string& id, ImportKind kind, std::string_view list,
                        ImportSstWriter::PairCheck check, StatusDone done) {
  if (!can_ingest_ssts()) return done(NoIngestionError());
  auto staging = std::make_unique<ListStaging>(ListStaging{.id = id, .done = std::move(done)});
  staging->writer = NewSstWriter(kind, std::move(check), &staging->executor);
  Executor& worker = *staging->executor;
  worker.Post([self = shared_from_this(), list, staging = std::move(staging)]() mutable {
    Status status =
        CatchExceptions("staging an import", [&] { staging->parts = DivideList(list); });
    if (!status.ok()) return staging->done(std::move(status));
    self->StageNextPart(std::move(staging));
  });
}

void Imports::StageNextPart(std::unique_ptr<ListStaging> staging) {
  if (staging->parts.empty()) {
    return RetainSsts(staging->id, staging->writer->Finish(), std::move(staging->done));
  }
  const Instant began = deps_.store.clock().Now();
  staging->writer->Append(staging->parts.front());
  staging->parts.pop_front();
  Executor& worker = *staging->executor;
  deps_.store.pacer().Continue(admission::Work::kImport, began, worker,
                               [self = shared_from_this(), staging = std::move(staging)]() mutable {
                                 self->StageNextPart(std::move(staging));
                               });
}

Result<std::unique_ptr<ImportSstWriter>> Imports::BeginDownload() {
  if (!can_ingest_ssts()) return NoIngestionError();
  Executor* unused = nullptr;
  std::unique_ptr<ImportSstWriter> writer =
      NewSstWriter(ImportKind::kRecords, /*check=*/nullptr, &unused);
  writer->KeepRecords(options_.batch_bytes);
  return writer;
}

void Imports::StageDownload(const Choice& name, StagedSsts ssts, StatusDone done) {
  ssts.is_download = true;
  // The copy only saves a flush, so it leaves most of the quota to imports that need it.
  ssts.records.shrink_to_fit();
  if (auto charge = QuotaCharge::Try(*quota_, ssts.records.size(), quota_->limit_bytes() / 8)) {
    ssts.memory_quota = quota_;
    ssts.memory_charge = *std::move(charge);
  } else {
    std::string().swap(ssts.records);
  }
  RetainSsts(StagedId(name.id, name.variant), std::move(ssts), std::move(done));
}

void Imports::RetainSsts(const std::string& id, Result<StagedSsts> ssts, StatusDone done) {
  if (!ssts.ok()) return done(ssts.status());
  Extract(id);  // An older import in memory would take precedence.
  executor().Post(
      [ingester = ingester_, id, ssts = std::move(ssts).value(), done = std::move(done)]() mutable {
        ingester->Add(id, std::move(ssts));
        done(Status());
      });
}

void Imports::RetainBatches(const std::string& id, std::deque<ImportBatch> batches) {
  std::uint64_t timer = 0;
  {
    MutexLock lock(mutex_);
    MemoryImport& import = in_memory_[id];
    timer = import.timer = ++last_timer_;
    import.batches.swap(batches);
  }
  executor().PostAfter(options_.ttl, [weak = weak_from_this(), id, timer] {
    if (const auto self = weak.lock()) self->Expire(id, timer);
  });
}

void Imports::Expire(const std::string& id, std::uint64_t timer) {
  std::deque<ImportBatch> expired;  // It is freed after the lock is released.
  MutexLock lock(mutex_);
  const auto found = in_memory_.find(id);
  if (found == in_memory_.end() || found->second.timer != timer) return;
  expired.swap(found->second.batches);
  in_memory_.erase(found);
}

std::optional<std::deque<ImportBatch>> Imports::Extract(const std::string& id) {
  MutexLock lock(mutex_);
  auto found = in_memory_.extract(id);
  if (found.empty()) return std::nullopt;
  return std::move(found.mapped().batches);
}

// --- Ingestion.

void Imports::Ingest(const store::RequestHeader& header, std::vector<std::string> ids,
                     TxnDone<Ingested> done) {
  std::vector<Choice> choices;
  choices.reserve(ids.size());
  for (std::string& id : ids) choices.push_back({.id = std::move(id)});
  IngestChoices(header, std::move(choices), std::move(done));
}

void Imports::IngestChoices(const store::RequestHeader& header, std::vector<Choice> choices,
                            TxnDone<Ingested> done) {
  auto ingestion =
      std::make_unique<Ingestion>(Ingestion{.header = header, .done = std::move(done)});
  executor().Post([self = shared_from_this(), choices = std::move(choices),
                   ingestion = std::move(ingestion)]() mutable {
    self->Resolve(choices, *ingestion);
    self->WriteNextBatch(std::move(ingestion));
  });
}

void Imports::Resolve(const std::vector<Choice>& choices, Ingestion& ingestion) {
  std::vector<std::string> disposable;
  for (const Choice& choice : choices) {
    std::string id = choice.id;
    for (Variant variant = 1; variant <= kMaxVariant; ++variant) {
      std::string variant_id = StagedId(choice.id, variant);
      if (ingester_->Find(variant_id) == nullptr) continue;
      if (variant == choice.variant) id = variant_id;
      disposable.push_back(std::move(variant_id));
    }
    const StagedSsts* plain = ingester_->Find(choice.id);
    if (plain != nullptr ? plain->is_download : HasRawBatches(choice.id)) {
      disposable.push_back(choice.id);
    }
    ingestion.ids.push_back(std::move(id));
  }
  if (disposable.empty() || !can_ingest_ssts()) return;
  // The ingester stores this callback, which must therefore not own it.
  ingestion.done = [weak = std::weak_ptr(ingester_), region = ingestion.header.region,
                    disposable = std::move(disposable),
                    done = std::move(ingestion.done)](TxnReply<Ingested> reply) mutable {
    const auto ingester = weak.lock();
    if (ingester && EndsImport(reply)) ingester->Discard(region, disposable);
    done(std::move(reply));
  };
}

bool Imports::HasRawBatches(const std::string& id) {
  MutexLock lock(mutex_);
  const auto found = in_memory_.find(id);
  return found != in_memory_.end() && !found->second.batches.empty() &&
         found->second.batches.front().kind != ImportKind::kTransactional;
}

Status Imports::CheckFences(const store::RequestHeader& header) const {
  if (deps_.fences == nullptr || !deps_.fences->is_active()) return {};
  return deps_.fences->CheckRegion(header.context.task,
                                   deps_.store.LastKnownDescriptor(header.region));
}

void Imports::WriteNextBatch(std::unique_ptr<Ingestion> ingestion) {
  if (Status fenced = CheckFences(ingestion->header); !fenced.ok()) {
    if (fenced.code() != Code::kUnavailable) return ingestion->done(std::move(fenced));
    return ingestion->done(store::RegionError(store::BusyError(std::string(fenced.message()))));
  }
  while (ingestion->batches.empty()) {
    if (ingestion->next == ingestion->ids.size()) {
      if (ingestion->sst_ids.empty()) return ingestion->done(Ingested{});
      return ingester_->Ingest(ingestion->header, std::move(ingestion->sst_ids),
                               std::move(ingestion->done));
    }
    const std::string& id = ingestion->ids[ingestion->next++];
    if (auto batches = Extract(id)) {
      ingestion->batches.swap(*batches);
    } else {
      ingestion->sst_ids.push_back(id);
    }
  }
  const store::RequestHeader header = ingestion->header;
  store::Command command = CommandOfBatch(ingestion->batches.front());
  const bool is_raw = ingestion->batches.front().kind != ImportKind::kTransactional;
  store::WriteDone done = [self = shared_from_this(),
                           ingestion = std::move(ingestion)](store::WriteOutcome outcome) mutable {
    self->OnWritten(std::move(ingestion), std::move(outcome));
  };
  auto write = [&store = deps_.store, writes = deps_.timestamped_writes, header,
                command = std::move(command), done = std::move(done)]() mutable {
    WriteWithTimestamp(store, writes, header, std::move(command), std::move(done));
  };
  // NOLINTNEXTLINE(clang-analyzer-cplusplus.NewDeleteLeaks): the hold owns it until it has run.
  is_raw ? deps_.raw_writes.RunOrDefer(std::move(write)) : write();
}

void Imports::WriteRecords(const store::RequestHeader& header, std::vector<store::Mutation> records,
                           store::WriteDone done) {
  WriteWithTimestamp(deps_.store, deps_.timestamped_writes, header,
                     {.mutations = std::move(records), .is_import = true}, std::move(done));
}

void Imports::OnWritten(std::unique_ptr<Ingestion> ingestion, store::WriteOutcome outcome) {
  if (auto* error = std::get_if<store::RegionError>(&outcome)) {
    if (std::holds_alternative<store::ServerIsBusy>(*error)) {
      RetainBatches(ingestion->ids[ingestion->next - 1], std::move(ingestion->batches));
    }
    return ingestion->done(std::move(*error));
  }
  ingestion->batches.pop_front();
  executor().Post([self = shared_from_this(), ingestion = std::move(ingestion)]() mutable {
    self->WriteNextBatch(std::move(ingestion));
  });
}

}  // namespace rutile::kv
