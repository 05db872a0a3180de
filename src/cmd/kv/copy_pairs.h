#pragma once

#include <string>

#include "base/status.h"
#include "client/raw_client.h"
#include "cmd/text.h"

namespace rutile::cmd {

// What `rutile scan` prints.
struct ScanRequest {
  std::string start = {};
  std::string end = {};
  client::ScanOptions options = {.limit = client::ScanOptions::kNoLimit};
  TextFormat format = TextFormat::kText;
  bool with_ttl = false;  // The seconds that are left to each key, as a third column.
  bool progress = false;  // On standard error, see Progress.
};

// Prints the pairs of a range, piece by piece. Not those of one moment: what is written meanwhile
// may be in it or not. An error says how far it has come.
Status PrintPairs(client::RawClient& client, const ScanRequest& request);

// Writes the pairs of a text, see PairLines. Of two with the same key the later one stays. Nothing
// is written when the text has a mistake, unless it is a pipe's and long; the error says then how
// much was.
struct WriteRequest {
  std::string path = "-";
  TextFormat format = TextFormat::kText;
  bool with_ttl = false;
  bool progress = false;
};
Status WritePairs(client::RawClient& client, const WriteRequest& request);

}  // namespace rutile::cmd
