#pragma once

#include <string>

#include "base/key_range.h"
#include "base/status.h"
#include "client/raw_client.h"
#include "transfer/formats/pair_reader.h"

namespace rutile::cmd {

// The arguments of `rutile scan`.
struct ScanRequest {
  std::string start = {};
  std::string end = {};
  client::ScanOptions options = {.limit = client::ScanOptions::kNoLimit};
  PairLayout layout = {};
  bool progress = false;  // Reports progress on stderr.
};

// Prints the pairs in a range, page by page. The scan is not a snapshot, so concurrent writes may
// or may not appear. An error names the last key that was printed.
Status PrintPairs(client::RawClient& client, const ScanRequest& request);

// Deletes the range. A signal ends the process, because the client cannot cancel a deletion.
Status DeleteKeyRange(client::RawClient& client, const KeyRange& range);
// Prints how many keys `rutile delete-range` would delete, with the first and the last.
Status PreviewRangeDeletion(client::RawClient& client, const KeyRange& range);

// The arguments of `rutile batch-put`.
struct WriteRequest {
  std::string path = "-";
  PairLayout layout = {};
  bool progress = false;
  bool is_dry_run = false;
  std::string state_path = {};   // The file for the checkpoint, if any.
  std::string destination = {};  // Identifies the cluster and the keyspace in the checkpoint.
};
// Writes the pairs from a file and prints their number. If a key occurs twice, the later pair
// wins. Malformed input writes nothing, unless it comes from a pipe and is too long to buffer; the
// error then says how many pairs were written.
Status WritePairs(client::RawClient& client, const WriteRequest& request);

}  // namespace rutile::cmd
