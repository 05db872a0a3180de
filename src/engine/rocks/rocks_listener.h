#pragma once

#include <memory>
#include <string>

namespace rocksdb {
class EventListener;
class FileSystem;
}  // namespace rocksdb

namespace rutile::engine {

class RocksBacklog;
class RocksBoundaries;
class RocksFilterSlot;
class RocksFlushTrigger;
class RocksHealth;
class RocksMetaCopies;
class RocksSpace;
class RocksSstDropper;
class RocksSuspects;

// The objects that an engine shares with RocksDB's callbacks.
struct RocksHelpers {
  std::shared_ptr<RocksHealth> health;
  std::shared_ptr<RocksSuspects> suspects;
  std::shared_ptr<RocksSpace> space;
  std::shared_ptr<RocksFilterSlot> filter;
  std::shared_ptr<RocksBoundaries> boundaries;
  std::shared_ptr<const RocksMetaCopies> meta_copies;
  std::shared_ptr<RocksSstDropper> dropper;
  std::shared_ptr<RocksBacklog> backlog;
  std::shared_ptr<RocksFlushTrigger> flush_trigger;
};

// Returns the listener that reports RocksDB's flushes, compactions and background errors to the
// helpers of the engine in `directory`. `files` must outlive the listener.
std::shared_ptr<rocksdb::EventListener> NewRocksListener(RocksHelpers helpers,
                                                         rocksdb::FileSystem& files,
                                                         std::string directory);

}  // namespace rutile::engine
