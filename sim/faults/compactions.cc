#include "sim/faults/compactions.h"

#include <string>

#include "store/store.h"

namespace rutile::sim {

using engine::ColumnFamily;

Compactions::Compactions(World& world, Cluster& cluster, const Options& options, std::uint64_t seed)
    : world_(world), cluster_(cluster), options_(options), random_(seed ^ 0xC0A9u) {}

void Compactions::Start() {
  if (options_.interval > Duration()) ScheduleNext();
}

void Compactions::ScheduleNext() {
  const auto max_delay = static_cast<std::uint64_t>(2 * options_.interval.count());
  world_.After(Duration(static_cast<Duration::rep>(random_.Below(max_delay + 1))), [this] {
    Compact(random_.Below(cluster_.size()));
    ScheduleNext();
  });
}

void Compactions::Compact(std::size_t node) {
  if (!cluster_.is_up(node)) return;
  // Run on one of the node's executors, so that the disk I/O takes simulated time.
  cluster_.node(node)->store().read_pool().Post(
      [this, node, boot = cluster_.machine(node).boots()] {
        if (!cluster_.is_up(node) || cluster_.machine(node).boots() != boot) return;
        node::Node& running = *cluster_.node(node);
        const engine::Bounds range = RandomRange(*running.engine().GetSnapshot());
        // A compaction that fails leaves the data unchanged, so errors are ignored.
        static_cast<void>(running.Compact(ColumnFamily::kWrite, range));
      });
}

engine::Bounds Compactions::RandomRange(const engine::Snapshot& snapshot) {
  constexpr std::uint64_t kMaxRecords = 200;
  engine::Bounds range;
  const auto iterator = snapshot.NewIterator(ColumnFamily::kWrite, {});
  iterator->Seek("");
  const auto forward = [&] {
    for (std::uint64_t n = random_.Below(kMaxRecords); n > 0 && iterator->Valid(); --n) {
      iterator->Next();
    }
    return iterator->Valid() ? std::string(iterator->key()) : std::string();
  };
  range.lower = forward();
  range.upper = forward();
  return range;
}

}  // namespace rutile::sim
