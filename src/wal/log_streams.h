#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "env/env.h"
#include "wal/wal.h"

namespace rutile::wal {

// Returns the directory of stream number `stream`. Stream 0 uses `directory` itself, so a log with
// one stream has the plain layout. The others use sibling directories such as "wal.1".
std::string StreamDirectory(const std::string& directory, std::size_t stream);
// Returns which of `streams` streams stores the log of `region`.
std::size_t StreamIndexOf(RegionId region, std::size_t streams);

// The WAL streams of one node. Each stream has its own directory, Wal, LogWriter and executor, and
// may be on its own disk. All writes of a region go to one stream, in submission order. Writes to
// different streams are not ordered. A region's stream depends only on its id and the number of
// streams, so it changes only in Open(), when no write is in progress.
//
// Call Open() and Start() once each. All other methods are safe from any thread.
class LogStreams {
 public:
  // The number of streams that the node has recorded on disk, and the number that it should have.
  struct Count {
    std::size_t recorded = 1;
    std::size_t wanted = 1;
  };
  // Durably records the number of streams, so that later starts can detect a missing stream.
  using PersistCount = std::function<Status(std::size_t)>;
  struct Opened {
    std::unique_ptr<LogStreams> logs;
    std::map<RegionId, RegionLog> regions;  // The regions of all streams.
    std::uint64_t dropped_tail_bytes = 0;
  };

  // Recovers every stream and migrates regions that are in the wrong stream for `count.wanted`. The
  // guarantees and errors of Wal::Open apply. It also returns kCorruption if a recorded stream has
  // no directory or no files, so an unmounted disk is not mistaken for a new one. After a crash at
  // any point, it can be called again with any number of streams.
  static Result<Opened> Open(FileSystem& files, const Options& options, Count count,
                             const PersistCount& persist_count);
  // Opens a log with one stream and does not record the count.
  static Result<Opened> Open(FileSystem& files, const Options& options) {
    return Open(files, options, {}, nullptr);
  }

  // Creates a writer for each stream. `executors` must have one element per stream, and their tasks
  // must finish before this object is destroyed. `on_batch` is called from all of them.
  void Start(const std::vector<Executor*>& executors, const Clock& clock,
             const LogWriter::Options& options,
             const std::function<void(const Status&)>& on_failure,
             const std::function<void(const LogWriter::BatchReport&)>& on_batch);

  // These return the Wal and the writer of the region's stream.
  Wal& WalOf(RegionId region) { return *streams_[StreamIndexOf(region, streams_.size())].wal; }
  LogWriter& WriterOf(RegionId region) {
    return *streams_[StreamIndexOf(region, streams_.size())].writer;
  }

  // These aggregate the Wal and LogWriter methods of the same names over all streams.
  std::map<RegionId, Index> PinningRegions() const;
  std::map<RegionId, Index> OversizedRegions() const;
  std::size_t pending_bytes() const;
  Duration LongestWait() const;
  Status space() const;

  // These return the size of all segments and the memory of all indexes.
  std::uint64_t segment_bytes() const;
  std::uint64_t index_bytes() const;
  // Returns the options that each stream has, apart from its directory.
  const Options& options() const { return options_; }

 private:
  struct Stream {
    std::unique_ptr<Wal> wal;
    std::unique_ptr<LogWriter> writer;  // Declared last so that it is destroyed before `wal`.
  };
  LogStreams(Options options, std::vector<Stream> streams)
      : options_(std::move(options)), streams_(std::move(streams)) {}

  const Options options_;
  std::vector<Stream> streams_;
};

}  // namespace rutile::wal
