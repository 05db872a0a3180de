#include "cmd/cluster/region_key.h"

#include <CLI/CLI.hpp>
#include <cstdint>
#include <utility>

#include "cmd/text.h"
#include "codec/api_version.h"
#include "codec/memcomparable.h"

namespace rutile::cmd {

void RegionKey::AddTo(CLI::App& command, const std::string& name, const std::string& description) {
  command.add_option(name, text, description);
  command.add_option("--format", format, "Encoding of the key: text, hex or escaped")
      ->capture_default_str();
  command.add_flag("--txn", is_transactional, "Treat the key as transactional instead of raw");
}

Result<std::optional<std::string>> RegionKey::EncodeAsBoundary(ClientSession& session) const {
  if (!text) return std::optional<std::string>();
  RUTILE_ASSIGN_OR_RETURN(const TextFormat form, ParseTextFormat(format));
  RUTILE_ASSIGN_OR_RETURN(std::string key, ParseBytes(form, *text));
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::uint32_t> keyspace, session.FindKeyspace());
  const codec::KeyMode mode =
      is_transactional ? codec::KeyMode::kTransactional : codec::KeyMode::kRaw;
  if (keyspace) key = codec::KeyspacePrefix(mode, *keyspace) + key;
  if (keyspace || is_transactional) key = codec::EncodeMemcomparable(key);
  return std::optional(std::move(key));
}

}  // namespace rutile::cmd
