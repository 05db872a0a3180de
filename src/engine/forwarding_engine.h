#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "engine/kv_engine.h"

namespace rutile::engine {

// A base class for engine decorators. It forwards every call to an engine that it owns, so a
// subclass overrides only the calls that it intercepts. It is as thread-safe as that engine.
class ForwardingEngine : public KvEngine {
 public:
  explicit ForwardingEngine(std::unique_ptr<KvEngine> engine) : engine_(std::move(engine)) {}

  Status Write(const WriteBatch& batch) override { return engine_->Write(batch); }
  Status DeleteRanges(const WriteBatch& batch) override { return engine_->DeleteRanges(batch); }
  Status DeleteAroundDamage(const WriteBatch& batch) override {
    return engine_->DeleteAroundDamage(batch);
  }
  std::unique_ptr<const Snapshot> GetSnapshot() const override { return engine_->GetSnapshot(); }
  std::unique_ptr<const Snapshot> GetLastingSnapshot() const override {
    return engine_->GetLastingSnapshot();
  }
  Result<std::optional<std::string>> Get(ColumnFamily family, std::string_view key) const override {
    return engine_->Get(family, key);
  }
  Status Flush() override { return engine_->Flush(); }
  void StartFlush() override { engine_->StartFlush(); }
  std::uint64_t WrittenSequence() const override { return engine_->WrittenSequence(); }
  std::uint64_t DurableSequence() const override { return engine_->DurableSequence(); }
  bool IsCompactionBehind() const override { return engine_->IsCompactionBehind(); }
  std::optional<std::uint64_t> WriteHeadroom() const override { return engine_->WriteHeadroom(); }
  Result<std::unique_ptr<SstWriter>> NewSstWriter(const SstFile& sst) override {
    return engine_->NewSstWriter(sst);
  }
  std::unique_ptr<SstEncoder> NewSstEncoder(ColumnFamily family) override {
    return engine_->NewSstEncoder(family);
  }
  Result<std::unique_ptr<SstReceiver>> NewSstReceiver(const SstFile& sst) override {
    return engine_->NewSstReceiver(sst);
  }
  Status Ingest(const std::vector<SstFile>& ssts) override { return engine_->Ingest(ssts); }
  Status IngestWithoutIsolation(const std::vector<SstFile>& ssts) override {
    return engine_->IngestWithoutIsolation(ssts);
  }
  Result<SstExtent> ExtentOf(const SstFile& sst) const override { return engine_->ExtentOf(sst); }
  void SetCompactionFilter(std::shared_ptr<CompactionFilter> filter) override {
    engine_->SetCompactionFilter(std::move(filter));
  }
  void SetBoundaries(std::shared_ptr<const KeyBoundaries> boundaries) override {
    engine_->SetBoundaries(std::move(boundaries));
  }
  void AllowBlobFiles() override { engine_->AllowBlobFiles(); }
  Status Compact(ColumnFamily family, const Bounds& bounds) override {
    return engine_->Compact(family, bounds);
  }
  std::vector<Damage> FindDamage() override { return engine_->FindDamage(); }
  Status DropDamaged(const Damage& sst) override { return engine_->DropDamaged(sst); }
  std::vector<UnreadableRange> LostRanges() const override { return engine_->LostRanges(); }
  Status MarkLost(const UnreadableRange& range) override { return engine_->MarkLost(range); }
  Status BeginRefill(ColumnFamily family, const std::string& begin,
                     const std::string& end) override {
    return engine_->BeginRefill(family, begin, end);
  }
  Status FinishRefill(const std::string& end, WriteBatch records) override {
    return engine_->FinishRefill(end, std::move(records));
  }
  Status Discard(ColumnFamily family, const std::string& begin, const std::string& end) override {
    return engine_->Discard(family, begin, end);
  }
  Status DropFiles(ColumnFamily family, const std::string& begin, const std::string& end) override {
    return engine_->DropFiles(family, begin, end);
  }
  bool HasSnapshotBefore(std::uint64_t sequence) const override {
    return engine_->HasSnapshotBefore(sequence);
  }
  std::uint64_t ApproximateBytes(ColumnFamily family, const Bounds& bounds) const override {
    return engine_->ApproximateBytes(family, bounds);
  }
  std::uint64_t LargestValueBytes(const Bounds& bounds) const override {
    return engine_->LargestValueBytes(bounds);
  }
  std::vector<std::pair<std::string, std::uint64_t>> Statistics() const override {
    return engine_->Statistics();
  }

 protected:
  KvEngine& base() const { return *engine_; }

 private:
  const std::unique_ptr<KvEngine> engine_;
};

}  // namespace rutile::engine
