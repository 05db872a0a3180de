#include "cmd/cluster/region_key.h"

#include <CLI/CLI.hpp>
#include <cstdint>

#include "cmd/commands.h"
#include "codec/api_version.h"
#include "codec/memcomparable.h"

namespace rutile::cmd {

std::string BoundaryCodec::Encode(std::string_view key) const {
  const std::string whole = keyspace_prefix + std::string(key);
  return is_memcomparable ? codec::EncodeMemcomparable(whole) : whole;
}

KeyRange BoundaryCodec::Encode(const KeyRange& keys) const {
  if (!keys.upper.empty()) return {.lower = Encode(keys.lower), .upper = Encode(keys.upper)};
  const std::string end = KeyRange::WithPrefix(keyspace_prefix).upper;
  return {.lower = Encode(keys.lower), .upper = end.empty() ? "" : codec::EncodeMemcomparable(end)};
}

std::string BoundaryCodec::Format(std::string_view boundary) const {
  const std::string key =
      is_memcomparable ? codec::MemcomparableLowerBound(boundary) : std::string(boundary);
  if (!key.starts_with(keyspace_prefix)) return {};
  return FormatBytes(format == TextFormat::kHex ? TextFormat::kHex : TextFormat::kEscaped,
                     std::string_view(key).substr(keyspace_prefix.size()));
}

void RegionKey::AddTo(CLI::App& command, const std::string& name, const std::string& description) {
  command.add_option(name, text, description);
  AddFormat(command, &format, "the key");
  command.add_flag("--txn", is_transactional, "Treat the key as transactional instead of raw");
}

Result<BoundaryCodec> RegionKey::FindCodec(ClientSession& session) const {
  RUTILE_ASSIGN_OR_RETURN(const TextFormat form, ParseTextFormat(format));
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::uint32_t> keyspace, session.FindGivenKeyspace());
  const codec::KeyMode mode =
      is_transactional ? codec::KeyMode::kTransactional : codec::KeyMode::kRaw;
  return BoundaryCodec{.format = form,
                       .keyspace_prefix = keyspace ? codec::KeyspacePrefix(mode, *keyspace) : "",
                       .is_memcomparable = keyspace || is_transactional};
}

Result<KeyRange> RegionKey::ParseRange(TextFormat form, const std::string& start,
                                       const std::string& end) const {
  if (text) {
    RUTILE_ASSIGN_OR_RETURN(const std::string prefix, ParseBytes(form, *text));
    return KeyRange::WithPrefix(prefix);
  }
  KeyRange range;
  RUTILE_ASSIGN_OR_RETURN(range.lower, ParseBytes(form, start));
  RUTILE_ASSIGN_OR_RETURN(range.upper, ParseBytes(form, end));
  if (range.empty()) return Status(Code::kInvalidArgument, "--end must be greater than --start");
  return range;
}

Result<std::optional<std::string>> RegionKey::EncodeAsBoundary(ClientSession& session) const {
  if (!text) return std::optional<std::string>();
  RUTILE_ASSIGN_OR_RETURN(const BoundaryCodec boundaries, FindCodec(session));
  RUTILE_ASSIGN_OR_RETURN(const std::string key, ParseBytes(boundaries.format, *text));
  return std::optional(boundaries.Encode(key));
}

}  // namespace rutile::cmd
