#include "node/bootstrap/known_nodes.h"

#include <string>
#include <utility>

#include "codec/integers.h"
#include "node/bootstrap/checked_file.h"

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
  codec::Reader reader(body.value());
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
  codec::PutFixed8(&body, known.is_removed ? 1 : 0);
  codec::PutVarint(&body, known.nodes.size());
  for (const placement::Member& node : known.nodes) {
    codec::PutVarint(&body, node.store.value());
    codec::PutBytes(&body, node.name);
    codec::PutBytes(&body, node.address);
  }
  return kNodesFile.Save(files, body);
}

}  // namespace rutile::node
