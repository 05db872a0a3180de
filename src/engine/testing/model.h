#pragma once

#include <array>
#include <map>
#include <string>

#include "base/random.h"
#include "engine/kv_engine.h"

namespace rutile::engine::testing {

// The reference model of an engine: one std::map for each column family.
struct Model {
  std::array<std::map<std::string, std::string>, kAllColumnFamilies.size()> families = {};

  std::map<std::string, std::string>& of(ColumnFamily family) {
    return families[static_cast<std::size_t>(family)];
  }
  const std::map<std::string, std::string>& of(ColumnFamily family) const {
    return families[static_cast<std::size_t>(family)];
  }
  void Apply(const WriteBatch& batch);
  friend bool operator==(const Model&, const Model&) = default;
};

// Returns the complete contents, read with forward scans.
Model Dump(const Snapshot& snapshot);
Model Dump(const KvEngine& engine);

// Returns a short, possibly empty key over a small alphabet that includes 0x00 and 0xff, so that
// keys often collide.
std::string RandomKey(Random& random);
// Returns a batch of up to `changes` random changes of any kind in any column family.
WriteBatch RandomBatch(Random& random, std::uint64_t changes);

// Makes the same random moves, within random bounds, on an iterator of `snapshot` and on `model`.
// Returns a description of the first difference, or an empty string.
std::string CompareIteration(Random& random, const Snapshot& snapshot, const Model& model);

}  // namespace rutile::engine::testing
