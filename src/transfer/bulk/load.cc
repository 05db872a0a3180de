#include "transfer/bulk/load.h"

#include <fmt/core.h>

#include <optional>
#include <set>
#include <sstream>
#include <utility>

#include "client/routing/key_codec.h"
#include "codec/crc64.h"
#include "job/state_file.h"

namespace rutile::bulk {
namespace {

using cmd::PairReader;
using cmd::PairWithTtl;

// A dry run and a resumed one read existing values, whose sizes they do not know.
constexpr std::size_t kReadBatchPairs = 256;
// Each pair counts this many bytes in addition to its key and value.
constexpr std::size_t kPairOverheadBytes = 64;

std::size_t SizeOf(const client::RawClient::Pair& pair) {
  return pair.first.size() + pair.second.size() + kPairOverheadBytes;
}

// Passes on the pairs of another reader, and treats one that fails LoadOptions::check_pair as
// malformed input.
//
// Not thread-safe.
class CheckedPairReader final : public PairReader {
 public:
  CheckedPairReader(PairReader& reader, const LoadOptions& options)
      : reader_(reader), options_(options) {}

  Result<std::optional<PairWithTtl>> Next() override {
    Result<std::optional<PairWithTtl>> entry = reader_.Next();
    if (!entry.ok() || !entry.value()) return entry;
    ++position_;
    Status status = options_.check_pair(entry.value()->pair);
    if (status.ok()) return entry;
    return std::move(status).WithContext(
        fmt::format("pair {} of the input, with the key {}", position_,
                    client::DisplayKey(entry.value()->pair.first)));
  }

  bool Rewind() override {
    if (!reader_.Rewind()) return false;
    position_ = 0;
    return true;
  }

 private:
  PairReader& reader_;
  const LoadOptions& options_;
  std::uint64_t position_ = 0;  // The number of pairs since the last Rewind().
};

// Writes pairs in batches. With a state file, it saves a checkpoint after each
// batch: the number of pairs so far, and a checksum of them and the destination. A later run skips
// that many pairs, and goes on only if it arrives at the same checksum.
//
// Not thread-safe.
class PairWriter {
 public:
  PairWriter(BulkJob& job, const LoadOptions& options) : job_(job), options_(options) {}

  Status LoadCheckpoint() {
    if (options_.state_path.empty() || options_.is_dry_run) return {};
    RUTILE_RETURN_IF_ERROR(job_.cluster().Identify());
    checksum_ = codec::Crc64(fmt::format("{}/{}", job_.cluster().id(), options_.keyspace));
    RUTILE_RETURN_IF_ERROR(state_.emplace(job_.cluster().process(), options_.state_path).Lock());
    RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> text, state_->Load());
    if (!text) return {};
    std::string kind;
    std::istringstream(*text) >> kind >> written_ >> saved_checksum_;
    return kind == "batch-put" ? Status() : RejectCheckpoint();
  }

  // Writes `first`, and then the pairs of `rest` unless it is null.
  Status WriteAll(Entries first, PairReader* rest) {
    for (PairWithTtl& entry : first) RUTILE_RETURN_IF_ERROR(Put(std::move(entry)));
    while (rest != nullptr) {
      RUTILE_ASSIGN_OR_RETURN(std::optional<PairWithTtl> entry, rest->Next());
      if (!entry) break;
      RUTILE_RETURN_IF_ERROR(Put(*std::move(entry)));
    }
    if (accepted() < written_) return RejectCheckpoint();
    RUTILE_RETURN_IF_ERROR(Flush());
    // The keys may change from now on, so another run must write them all again.
    return SaveCheckpoint(0);
  }

  std::uint64_t accepted() const { return job_.progress().pairs; }
  std::uint64_t written() const { return written_; }
  std::uint64_t existing() const { return existing_; }  // Only a dry run counts these keys.

 private:
  Status Put(PairWithTtl entry) {
    const std::size_t size = SizeOf(entry.pair);
    if (bytes_ > 0 && bytes_ + size > options_.batch_bytes) RUTILE_RETURN_IF_ERROR(Flush());
    job_.Count(entry.pair);
    if (state_) {
      const auto& [key, value] = entry.pair;
      const std::string head =
          fmt::format("{} {} {} {}", key.size(), value.size(), entry.ttl_seconds, key);
      checksum_ = codec::Crc64(value, codec::Crc64(head, checksum_));
    }
    if (accepted() == written_ && checksum_ != saved_checksum_) return RejectCheckpoint();
    if (accepted() <= written_) return Skip(std::move(entry));
    bytes_ += size;
    pairs_.push_back(std::move(entry));
    return options_.is_dry_run && pairs_.size() == kReadBatchPairs ? Flush() : Status();
  }

  // Checks that a pair of an earlier run is still there, unless it may have expired.
  Status Skip(PairWithTtl entry) {
    if (entry.ttl_seconds == 0) skipped_.insert(std::move(entry.pair.first));
    if (accepted() < written_ && skipped_.size() < kReadBatchPairs) return {};
    RUTILE_RETURN_IF_ERROR(job_.ReportProgress());
    const std::vector<std::string> keys(skipped_.begin(), skipped_.end());
    skipped_.clear();
    RUTILE_ASSIGN_OR_RETURN(const auto found,
                            job_.cluster().CallRaw(&client::RawClient::BatchGet, keys));
    missing_ += keys.size() - found.size();
    if (accepted() < written_) return {};
    if (missing_ == 0) {
      options_.on_note(fmt::format("resuming after the {} pairs of an earlier run", written_));
      return {};
    }
    written_ = 0;
    RUTILE_RETURN_IF_ERROR(SaveCheckpoint(0));
    return Status(Code::kFailedPrecondition,
                  fmt::format("{} keys of the interrupted run are gone, so {} has been reset; "
                              "nothing was written. Run the command again to write all pairs",
                              missing_, options_.state_path));
  }

  Status Flush() {
    // Ctrl-C also ends the producer of a pipe, so the last pair may be incomplete.
    RUTILE_RETURN_IF_ERROR(job_.ReportProgress());
    bytes_ = 0;
    if (options_.is_dry_run) return CountExisting();
    RUTILE_RETURN_IF_ERROR(job_.Put(std::exchange(pairs_, {})));
    written_ = accepted();
    return SaveCheckpoint(written_);
  }

  Status CountExisting() {
    std::vector<std::string> keys;
    for (PairWithTtl& one : std::exchange(pairs_, {})) keys.push_back(std::move(one.pair.first));
    RUTILE_ASSIGN_OR_RETURN(const auto found,
                            job_.cluster().CallRaw(&client::RawClient::BatchGet, keys));
    existing_ += found.size();
    return {};
  }

  Status SaveCheckpoint(std::uint64_t pairs) {
    return state_ ? state_->Save(fmt::format("batch-put {} {}\n", pairs, checksum_)) : Status();
  }

  Status RejectCheckpoint() {
    written_ = 0;
    return Status(Code::kFailedPrecondition,
                  options_.state_path +
                      " is the checkpoint of other input, or of another cluster or keyspace; "
                      "nothing was written. Choose another --state");
  }

  BulkJob& job_;
  const LoadOptions& options_;
  std::optional<job::StateFile> state_;
  Entries pairs_;
  std::set<std::string> skipped_;  // These have yet to be looked up.
  std::uint64_t missing_ = 0;
  std::size_t bytes_ = 0;
  std::uint64_t written_ = 0;  // This includes the pairs of earlier runs.
  std::uint64_t existing_ = 0;
  std::uint64_t checksum_ = 0;
  std::uint64_t saved_checksum_ = 0;
};

// Reads pairs into `*buffered`, up to the limit. Returns true if it reached the end of the input.
Result<bool> BufferPairs(PairReader& reader, const LoadOptions& options, Entries* buffered) {
  for (std::size_t bytes = 0; bytes < options.max_buffered_bytes;) {
    RUTILE_ASSIGN_OR_RETURN(std::optional<PairWithTtl> entry, reader.Next());
    if (!entry) return true;
    bytes += SizeOf(entry->pair);
    buffered->push_back(std::move(*entry));
  }
  return false;
}

// Validates the whole input and rewinds it. Returns false, without reading anything, if the input
// cannot be rewound.
Result<bool> ValidateAndRewind(PairReader& reader) {
  if (!reader.Rewind()) return false;
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(const std::optional<PairWithTtl> entry, reader.Next());
    if (!entry) return reader.Rewind();
  }
}

}  // namespace

Result<std::uint64_t> Load(BulkJob& job, PairReader& input, const LoadOptions& options) {
  CheckedPairReader reader(input, options);
  Entries buffered;
  RUTILE_ASSIGN_OR_RETURN(const bool is_whole, BufferPairs(reader, options, &buffered));
  RUTILE_ASSIGN_OR_RETURN(const bool is_rewound, is_whole ? false : ValidateAndRewind(reader));
  options.on_validated(buffered);
  if (is_rewound) buffered.clear();
  PairWriter writer(job, options);
  RUTILE_RETURN_IF_ERROR(writer.LoadCheckpoint());
  Status status = writer.WriteAll(std::move(buffered), is_whole ? nullptr : &reader);
  if (status.ok()) return writer.existing();
  if (writer.written() == 0 && job.cluster().process().CheckStop().ok()) return status;
  const char* const effect =
      options.state_path.empty() ? "safely repeats them (see --state)" : "skips them";
  const bool would_fail_again =
      status.code() == Code::kInvalidArgument || status.reason() == Reason::kEntryTooLarge;
  return status.WithMessage(fmt::format(
      "{}; the first {} pairs were written. To resume, {}run the same command again, which {}",
      status.message(), writer.written(), would_fail_again ? "correct that and " : "", effect));
}

}  // namespace rutile::bulk
