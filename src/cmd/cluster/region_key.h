#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/key_range.h"
#include "base/status.h"
#include "cmd/client_session.h"
#include "transfer/formats/text.h"

namespace CLI {
class App;
}

namespace rutile::cmd {

// Converts between the keys on a command line and region boundaries, which begin with the keyspace
// and are memcomparable unless they are raw keys of API V1.
struct BoundaryCodec {
  TextFormat format = TextFormat::kText;
  std::string keyspace_prefix = {};
  bool is_memcomparable = false;

  std::string Encode(std::string_view key) const;
  // An open end of `keys` becomes the end of the keyspace.
  KeyRange Encode(const KeyRange& keys) const;
  // Returns the first key at or after `boundary` in printable form. The result is empty if the
  // boundary is open or lies outside the keyspace.
  std::string Format(std::string_view boundary) const;
};

// A key given on the command line to select a region or a split point.
struct RegionKey {
  std::optional<std::string> text = {};
  std::string format = "text";
  bool is_transactional = false;

  // Registers the key option under `name`, such as "--at", together with --format and --txn.
  void AddTo(CLI::App& command, const std::string& name, const std::string& description);
  // Returns the codec that --format, --txn and --keyspace select.
  Result<BoundaryCodec> FindCodec(ClientSession& session) const;
  // Returns the keys that have this one as a prefix, or [start, end) if the option was not given.
  Result<KeyRange> ParseRange(TextFormat form, const std::string& start,
                              const std::string& end) const;
  // Returns the key in the encoding of region boundaries, or nullopt if the option was not given.
  Result<std::optional<std::string>> EncodeAsBoundary(ClientSession& session) const;
};

}  // namespace rutile::cmd
