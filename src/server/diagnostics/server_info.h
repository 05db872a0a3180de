#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "proto/diagnosticspb.pb.h"

// Helpers for describing the machine from Linux's /proc and /sys. The descriptions use the names
// that TiKV uses, and leave out whatever the machine does not expose.
namespace rutile::server {

using ServerInfo = diagnosticspb::ServerInfoResponse;
using InfoPairs = std::vector<std::pair<std::string, std::string>>;

// Appends the description of one device.
void AddInfoItem(const std::string& type, const std::string& name, const InfoPairs& pairs,
                 ServerInfo* info);
// Returns the total, used and free bytes of a memory or a disk, and the last two as fractions.
InfoPairs SpacePairs(std::uint64_t total, std::uint64_t free);

// Returns the lines of a file, or none if it cannot be read.
std::vector<std::string> ReadKernelLines(const std::string& path);
// Returns the first line of a file, or an empty string.
std::string ReadKernelValue(const std::string& path);
// Returns the words of each line of a file. Colons separate words, like white space.
std::vector<std::vector<std::string>> ReadKernelTable(const std::string& path);

}  // namespace rutile::server
