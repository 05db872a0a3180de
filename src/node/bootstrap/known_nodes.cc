#include "node/bootstrap/known_nodes.h"

#include <string>
#include <string_view>
#include <utility>

#include "codec/crc32c.h"
#include "codec/integers.h"

namespace rutile::node {
namespace {

constexpr const char* kNodesFile = "NODES";
constexpr std::string_view kNodesMagic = "rutile-nodes\n";
constexpr std::uint32_t kNodesFormat = 1;

}  // namespace

Result<KnownNodes> LoadKnownNodes(FileSystem& files) {
  RUTILE_ASSIGN_OR_RETURN(const std::string bytes, files.ReadAll(kNodesFile));
  const Status damaged(Code::kCorruption,
                       std::string(kNodesFile) +
                           " is corrupt; remove the file and start the node with --join and "
                           "the address of any other node");
  if (!std::string_view(bytes).starts_with(kNodesMagic)) return damaged;
  codec::Reader reader(std::string_view(bytes).substr(kNodesMagic.size()));
  const std::uint32_t checksum = reader.Fixed32();
  if (!reader.ok() || codec::Crc32c(reader.rest()) != checksum) return damaged;
  if (reader.Fixed32() != kNodesFormat) {
    return Status(Code::kFailedPrecondition,
                  std::string(kNodesFile) +
                      " has the format of a newer version; start that version, or a later one");
  }
  KnownNodes known;
  known.is_removed = reader.Fixed8() != 0;
  for (std::uint64_t left = reader.Varint(); reader.ok() && left > 0; --left) {
    placement::Member node;
    node.store = StoreId(reader.Varint());
    node.name = reader.Bytes();
    node.address = reader.Bytes();
    known.nodes.push_back(std::move(node));
  }
  if (!reader.Done()) return damaged;
  return known;
}

Status SaveKnownNodes(FileSystem& files, const KnownNodes& known) {
  std::string body;
  codec::PutFixed32(&body, kNodesFormat);
  codec::PutFixed8(&body, known.is_removed ? 1 : 0);
  codec::PutVarint(&body, known.nodes.size());
  for (const placement::Member& node : known.nodes) {
    codec::PutVarint(&body, node.store.value());
    codec::PutBytes(&body, node.name);
    codec::PutBytes(&body, node.address);
  }
  std::string bytes(kNodesMagic);
  codec::PutFixed32(&bytes, codec::Crc32c(body));
  return WriteFileAtomically(files, ".", kNodesFile, bytes + body);
}

}  // namespace rutile::node
