#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "transfer/bulk/bulk_job.h"

namespace rutile::bulk {

struct LoadOptions {
  std::string state_path = {};  // The file for the checkpoint, if any.
  std::string keyspace = {};    // The checkpoint is valid only for the keyspace with this name.
  bool is_dry_run = false;
  // The default is the most that the client puts into one request.
  std::size_t batch_bytes = std::size_t{7} << 20;
  // For input that cannot be reread, this much is validated before anything is written.
  std::size_t max_buffered_bytes = std::size_t{64} << 20;
  // Is part of the validation. It says why the cluster would reject a pair.
  std::function<Status(const client::RawClient::Pair&)> check_pair = [](const auto&) {
    return Status();
  };
  // Receives the first pairs, after the validation and before the first write.
  std::function<void(const Entries&)> on_validated = [](const Entries&) {};
  job::OnNote on_note = job::IgnoreNote;
};

// Writes the pairs of `input`. If a key occurs twice, the later pair wins. Malformed input writes
// nothing, unless it comes from a pipe and is too long to buffer; the error then says how many
// pairs were written. A dry run returns how many of the keys exist, and any other run zero.
Result<std::uint64_t> Load(BulkJob& job, cmd::PairReader& input, const LoadOptions& options);

}  // namespace rutile::bulk
