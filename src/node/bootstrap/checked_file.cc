#include "node/bootstrap/checked_file.h"

#include "codec/crc32c.h"
#include "codec/integers.h"

namespace rutile::node {

Result<std::string> CheckedFile::Load(FileSystem& files) const {
  RUTILE_ASSIGN_OR_RETURN(const std::string bytes, files.ReadAll(name));
  if (!std::string_view(bytes).starts_with(magic)) return Damaged();
  codec::Reader reader(std::string_view(bytes).substr(magic.size()));
  const std::uint32_t checksum = reader.Fixed32();
  if (!reader.ok() || codec::Crc32c(reader.rest()) != checksum) return Damaged();
  const std::uint32_t found = reader.Fixed32();
  if (!reader.ok()) return Damaged();
  if (found != format) {
    return Status(Code::kFailedPrecondition,
                  std::string(name) +
                      " has the format of a newer version; start that version, or a later one");
  }
  return std::string(reader.rest());
}

Status CheckedFile::Save(FileSystem& files, std::string_view body) const {
  std::string checked;
  codec::PutFixed32(&checked, format);
  checked += body;
  std::string bytes(magic);
  codec::PutFixed32(&bytes, codec::Crc32c(checked));
  return WriteFileAtomically(files, ".", name, bytes + checked);
}

Status CheckedFile::Damaged() const {
  return Status(Code::kCorruption, std::string(name) + " is corrupt");
}

}  // namespace rutile::node
