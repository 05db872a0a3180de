#include "node/bootstrap/known_nodes.h"

#include <string>
#include <utility>

#include "codec/fields.h"
#include "node/bootstrap/checked_file.h"

namespace rutile::placement {
void Fields(auto& io, codec::Is<Member> auto& node) { io(node.store, node.name, node.address); }
}  // namespace rutile::placement

namespace rutile::node {
namespace {

constexpr CheckedFile kNodesFile = {.name = "NODES", .magic = "rutile-nodes\n"};

}  // namespace

Result<KnownNodes> LoadKnownNodes(FileSystem& files) {
  const Status damaged(Code::kCorruption,
                       "NODES is corrupt; remove the file and start the node with --join and the "
                       "address of any other node");
  const Result<std::string> body = kNodesFile.Load(files);
  if (!body.ok()) return body.status().code() == Code::kCorruption ? damaged : body.status();
  KnownNodes known;
  if (!codec::DecodeFields(body.value(), codec::Fixed(known.is_removed), known.nodes)) {
    return damaged;
  }
  return known;
}

Status SaveKnownNodes(FileSystem& files, const KnownNodes& known) {
  return kNodesFile.Save(files, codec::EncodeFields(codec::Fixed(known.is_removed), known.nodes));
}

}  // namespace rutile::node
