#include "engine/memory/damaged_engine.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "engine/forwarding_engine.h"
#include "engine/lost_ranges.h"
#include "engine/range_guard.h"

namespace rutile::engine {
namespace {

// Simulates damaged SSTs on top of an intact engine. See WithDamagedSsts().
class DamagedEngine final : public ForwardingEngine {
 public:
  DamagedEngine(std::unique_ptr<KvEngine> engine, std::shared_ptr<DamagedSsts> ssts)
      : ForwardingEngine(std::move(engine)), ssts_(std::move(ssts)) {}

  std::unique_ptr<const Snapshot> GetSnapshot() const override {
    return std::make_unique<DamagedSnapshot>(ForwardingEngine::GetSnapshot(), *this);
  }

  Result<std::optional<std::string>> Get(ColumnFamily family, std::string_view key) const override {
    RUTILE_RETURN_IF_ERROR(CheckKey(family, key));
    return ForwardingEngine::Get(family, key);
  }

  // The RocksDB engine reads a range in order to delete it.
  Status Write(const WriteBatch& batch) override {
    for (const WriteBatch::Change& change : batch.changes()) {
      if (change.kind != WriteBatch::Kind::kDeleteRange) continue;
      RUTILE_RETURN_IF_ERROR(
          Guard(/*for_scans=*/true).Check(change.family, change.key, change.value));
    }
    return ForwardingEngine::Write(batch);
  }

  std::vector<Damage> FindDamage() override {
    std::vector<Damage> found;
    for (const DamagedSst& sst : *ssts_) {
      const bool is_known = steps_.count(sst.what) >= static_cast<std::size_t>(sst.scrub_steps) ||
                            suspects_.contains(sst.what);
      if (is_known) {
        found.push_back({sst.family, sst.first, sst.last, sst.what});
        if (!sst.bad_key.empty()) found.back().blocks = {{sst.bad_key, sst.bad_key + '\0'}};
      } else {
        steps_.insert(sst.what);
      }
    }
    return found;
  }

  Status DropDamaged(const Damage& damage) override {
    const auto matches = [&](const DamagedSst& sst) {
      return sst.family == damage.family && sst.first == damage.first && sst.last == damage.last &&
             (damage.blocks.empty() || sst.bad_key == damage.blocks.front().lower);
    };
    if (std::ranges::none_of(*ssts_, matches)) return {};
    WriteBatch batch;
    const KeyRange lost = damage.Ranges().front();
    batch.DeleteRange(damage.family, lost.lower, lost.upper);
    batch.Put(damage.family, damage.blocks.empty() ? damage.last : lost.lower,
              "a value that the dropped SST had deleted");
    RUTILE_RETURN_IF_ERROR(ForwardingEngine::Write(batch));
    RUTILE_RETURN_IF_ERROR(Flush());
    std::erase_if(*ssts_, matches);
    return {};
  }

  Status Discard(ColumnFamily family, const std::string& begin, const std::string& end) override {
    RUTILE_RETURN_IF_ERROR(DropFiles(family, begin, end));
    return KvEngine::Discard(family, begin, end);  // NOLINT(bugprone-parent-virtual-call)
  }

  Status DropFiles(ColumnFamily family, const std::string& begin, const std::string& end) override {
    for (const DamagedSst& sst : DamagedSsts(*ssts_)) {
      const bool is_inside = begin <= sst.first && (end.empty() || sst.last < end);
      if (sst.family != family || sst.is_level0 || !is_inside) continue;
      RUTILE_RETURN_IF_ERROR(DropDamaged({sst.family, sst.first, sst.last, sst.what}));
    }
    return ForwardingEngine::DropFiles(family, begin, end);
  }

 private:
  class DamagedSnapshot final : public Snapshot {
   public:
    DamagedSnapshot(std::unique_ptr<const Snapshot> base, const DamagedEngine& engine)
        : base_(std::move(base)), engine_(engine) {}

    Result<std::optional<std::string>> Get(ColumnFamily family,
                                           std::string_view key) const override {
      RUTILE_RETURN_IF_ERROR(engine_.CheckKey(family, key));
      return base_->Get(family, key);
    }
    std::unique_ptr<Iterator> NewIterator(ColumnFamily family, Bounds bounds) const override {
      std::unique_ptr<Iterator> iterator = base_->NewIterator(family, bounds);
      if (engine_.ssts_->empty()) return iterator;
      return engine_.Guard(/*for_scans=*/true)
          .Guard(std::move(iterator), family, std::move(bounds));
    }
    std::unique_ptr<Cursor> NewVersionCursor() const override {
      if (engine_.ssts_->empty()) return base_->NewVersionCursor();
      return engine_.Guard(/*for_scans=*/true).GuardVersions(base_->NewVersionCursor());
    }
    const DeadSpans* dead_spans() const override { return base_->dead_spans(); }
    void GuardLateReads(const RangeGuardSource& source) const override {
      base_->GuardLateReads(source);
    }

   private:
    const std::unique_ptr<const Snapshot> base_;
    const DamagedEngine& engine_;
  };

  Status CheckKey(ColumnFamily family, std::string_view key) const {
    return ssts_->empty() ? Status() : Guard(/*for_scans=*/false).CheckKey(family, key);
  }

  RangeGuard Guard(bool for_scans) const {
    auto ranges = std::make_shared<RangeGuard::Ranges>();
    for (const DamagedSst& sst : *ssts_) ranges->push_back(sst.Unreadable(for_scans));
    return RangeGuard(std::move(ranges),
                      [this](const UnreadableRange& range) { suspects_.insert(range.what); });
  }

  const std::shared_ptr<DamagedSsts> ssts_;
  // The names of the SSTs on which a read has failed.
  mutable std::set<std::string> suspects_;
  // Holds an SST's name once for each call of FindDamage() that has missed it.
  std::multiset<std::string> steps_;
};

}  // namespace

UnreadableRange DamagedSst::Unreadable(bool for_scans) const {
  if (!bad_key.empty()) return {family, bad_key, bad_key + '\0', what};
  if (is_level0 && for_scans) return {family, "", "\xff", what};
  return {family, first, last + '\0', what};
}

Result<std::unique_ptr<KvEngine>> WithDamagedSsts(std::unique_ptr<KvEngine> engine,
                                                  std::shared_ptr<DamagedSsts> damage) {
  return TrackLostRanges(std::make_unique<DamagedEngine>(std::move(engine), std::move(damage)));
}

}  // namespace rutile::engine
