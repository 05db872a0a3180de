#pragma once

#include <atomic>
#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/mutex.h"
#include "base/quota.h"
#include "engine/kv_engine.h"

namespace rutile::engine {

// A snapshot that answers point reads from the results that other threads have loaded for it.
//
// Several threads each read some keys through recorder(), so that their disk reads overlap. One
// thread then repeats those reads here. The caches could serve it too, but under load they may have
// evicted the blocks by then. Whatever was not recorded is read from the underlying snapshot.
//
// Thread-safe. It must not outlive that snapshot.
class PreloadedSnapshot final : public Snapshot {
 public:
  // The results are charged to `memory`, and are not recorded while half of it is in use.
  PreloadedSnapshot(const Snapshot& base, MemoryQuota& memory) : base_(base), memory_(memory) {}
  ~PreloadedSnapshot() override { Clear(); }
  PreloadedSnapshot(const PreloadedSnapshot&) = delete;
  PreloadedSnapshot& operator=(const PreloadedSnapshot&) = delete;

  // Returns a view that records the results of Get() and the seeks of version cursors.
  const Snapshot& recorder() const { return recorder_; }
  // Returns the size of what the recorder has read since Clear(), whether or not it was recorded.
  std::size_t loaded_bytes() const { return loaded_bytes_.load(std::memory_order_relaxed); }
  void Clear();

  Result<std::optional<std::string>> Get(ColumnFamily family, std::string_view key) const override;
  std::unique_ptr<Iterator> NewIterator(ColumnFamily family, Bounds bounds) const override;
  std::unique_ptr<Cursor> NewVersionCursor() const override;
  const DeadSpans* dead_spans() const override { return base_.dead_spans(); }

 private:
  class VersionCursor;
  class Recorder final : public Snapshot {
   public:
    explicit Recorder(PreloadedSnapshot& owner) : owner_(owner) {}
    Result<std::optional<std::string>> Get(ColumnFamily family,
                                           std::string_view key) const override;
    std::unique_ptr<Iterator> NewIterator(ColumnFamily family, Bounds bounds) const override;
    std::unique_ptr<Cursor> NewVersionCursor() const override;

   private:
    PreloadedSnapshot& owner_;
  };
  struct Version {
    std::string key;
    std::string value;
  };

  // Returns whether a result of this size may be recorded, and if so charges it.
  bool Admit(std::size_t bytes) REQUIRES(mutex_);
  void RecordSeek(std::string target, const Cursor& cursor);
  // Returns whether the result of a seek to `target` is known, and if so sets `*found`.
  bool FindSeek(std::string_view target, std::optional<Version>* found) const;

  const Snapshot& base_;
  MemoryQuota& memory_;
  const Recorder recorder_{*this};
  std::atomic<std::size_t> loaded_bytes_ = 0;

  mutable Mutex mutex_;
  std::size_t charged_ GUARDED_BY(mutex_) = 0;
  // The results of Get(). Each key begins with a byte for its column family.
  std::map<std::string, std::optional<std::string>> values_ GUARDED_BY(mutex_);
  // The results of seeks, by their target.
  std::map<std::string, std::optional<Version>, std::less<>> seeks_ GUARDED_BY(mutex_);
};

}  // namespace rutile::engine
