#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "base/log_slice.h"

// Encodes and decodes payload blocks, which hold the entries of one item. See "Payload blocks" in
// docs/internals/formats/wal.md. format.h defines the rest of the on-disk format.
namespace rutile::wal {

// Returns the entry type with this on-disk value, or nullopt if there is none.
std::optional<EntryType> EntryTypeOf(std::uint8_t number);

// Appends a block to `out` and returns its size. `entries` must not be empty. The checksum also
// covers the region and the first index, so one block cannot be mistaken for another.
//
// A block of at least `compress_from` bytes is compressed with LZ4, unless that saves too little.
// Zero disables compression. Each block is compressed separately, so reading one region never
// decompresses another region's entries.
std::size_t PutBlock(std::string* out, RegionId region, const Entries& entries,
                     std::uint32_t signature, std::size_t compress_from);
// Returns whether the block's checksum matches its contents, region and first index.
bool VerifyBlock(std::string_view block, RegionId region, Index first, std::uint32_t signature);
// Returns the uncompressed size of the block's entries, including their types and lengths. Returns
// nullopt if the block declares an impossible size.
std::optional<std::size_t> UncompressedSize(std::string_view block);
// Skips `skip` entries and decodes the next `count`, assigning them `term` and indexes from
// `first`. The payloads share the memory of `block` or of its decompressed form. Returns nullopt if
// the block is malformed or has too few entries.
std::optional<Entries> DecodeBlock(const Bytes& block, std::uint32_t skip, Index first, Term term,
                                   std::uint32_t count);

}  // namespace rutile::wal
