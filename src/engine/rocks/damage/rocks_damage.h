#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "engine/kv_engine.h"
#include "engine/rocks/rocks_read.h"

namespace rocksdb {
class Env;
}

namespace rutile::engine {

class RocksSstDropper;

// Reads the SST at `path` from disk and verifies the checksums of all its blocks.
rocksdb::Status VerifySst(rocksdb::Env& env, const std::string& path);

// The table files that somebody has failed to read, by number. Any thread.
class RocksSuspects {
 public:
  // Notes the file that `status` names, if that says that it is damaged.
  void Note(const rocksdb::Status& status);
  std::set<std::uint64_t> Take();

 private:
  Mutex mutex_;
  std::set<std::uint64_t> numbers_ GUARDED_BY(mutex_);
};

// Looks for damaged table files: first at those that are suspected, then at one after the other.
// For as long as a family has any, it is not compacted by RocksDB, which would begin with the same
// one again and again. One thread at a time.
class RocksScrub {
 public:
  // The arguments outlive the scrubber.
  RocksScrub(RocksFamilies& families, RocksSstDropper& dropper)
      : families_(families), dropper_(dropper) {}

  // See KvEngine::FindDamage().
  std::vector<Damage> Step();
  // Verifies all SSTs of the meta column family, and copies those that have no intact copy.
  void VerifyMeta();
  // See KvEngine::DropDamaged().
  Status Drop(const Damage& sst);
  // Returns how often it has gone through all SSTs. Any thread may call this.
  std::uint64_t passes() const { return passes_.load(std::memory_order_relaxed); }

 private:
  struct Table {
    Family family = Family::kDefault;
    std::string path = {};
    std::string first = {};
    std::string last = {};
    std::uint64_t bytes = 0;
    int level = 0;
  };

  void ListTables();
  void Verify(std::uint64_t number);
  void PauseCompactions();

  RocksFamilies& families_;
  RocksSstDropper& dropper_;
  std::map<std::uint64_t, Table> tables_;  // As they were when last listed.
  std::uint64_t verified_ = 0;             // In this turn through all of them.
  std::map<std::uint64_t, Damage> damaged_;
  std::array<bool, kAllFamilies.size()> paused_ = {};
  std::atomic<std::uint64_t> passes_ = 0;
};

// Removes the table files that have nothing but keys of [begin, end), unread. An empty `end` means
// the end of the family. Files that are being compacted stay, and so do those of level 0.
Status DropTables(const RocksFamily& family, const std::string& begin, const std::string& end);

}  // namespace rutile::engine
