#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "env/sim/sim_files.h"

namespace rutile::sim {

// Returns the length of the file's prefix in which a bit may be flipped while the disk is in use.
// That is the whole file, except for the newest segment of a log stream. There, damage to the most
// recently synced batches cannot be told from a torn write until a later batch, which records that
// sync, is durable itself (docs/internals/wal-recovery.md, "What cannot be detected").
std::uint64_t BytesThatMayRot(const SimFileSystem& disk, const std::string& path);

struct BitOnDisk {
  std::string path = {};
  std::uint64_t bit = 0;
};
// Chooses a bit in the entry payloads of one of the newest log batches, within BytesThatMayRot().
// Few of a disk's bits are there, but this is the damage that a node can repair. `choice` selects
// the bit. Returns nullopt if there is no such payload.
std::optional<BitOnDisk> ChooseEntryBit(const SimFileSystem& disk, std::uint64_t choice);

}  // namespace rutile::sim
