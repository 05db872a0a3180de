#pragma once

#include <map>
#include <string>
#include <vector>

#include "base/random.h"
#include "wal/wal.h"

// A reference model of the WAL, and a generator of random writes for it.
namespace rutile::wal::testing {

struct ModelRegion {
  PeerId peer = {};
  LogId base = {};
  LogId last = {};
  std::map<Index, Entry> entries = {};
  std::string state = {};
};

// The expected logs of all regions after a sequence of writes. It applies the rules of RegionWrite
// to plain in-memory maps. Not thread-safe.
class LogModel {
 public:
  void Apply(const RegionWrite& write);
  void Apply(const std::vector<RegionWrite>& batch);
  const std::map<RegionId, ModelRegion>& regions() const { return regions_; }
  // Returns a canonical text form of all regions. Two logs are equal if their dumps are equal.
  std::string Dump() const;

 private:
  std::map<RegionId, ModelRegion> regions_;
};

// Returns a real log in the format of LogModel::Dump(), by reading back every entry of `regions`.
// Fails if the reads disagree with `regions`.
Result<std::string> DumpLog(Wal& wal, const std::map<RegionId, RegionLog>& regions);

Entry MakeEntry(std::uint64_t index, std::uint64_t term, std::string payload);

// Generates random but valid writes, such as a set of replicas could submit. Not thread-safe.
class RandomWrites {
 public:
  struct Options {
    std::uint64_t regions = 4;
    std::uint64_t max_payload = 300;
    std::uint64_t max_entries = 4;
    std::uint64_t compact_one_in = 6;
  };
  RandomWrites(Random& random, const Options& options) : random_(random), options_(options) {}
  // Returns one to four writes that are valid on top of `model`. Several may be for one region.
  std::vector<RegionWrite> Batch(const LogModel& model);

 private:
  RegionWrite RandomWrite(const LogModel& model);
  void AddEntries(RegionWrite* write, Term min_term);
  LogId RandomLogId(const ModelRegion& region);

  Random& random_;
  const Options options_;
};

}  // namespace rutile::wal::testing
