#pragma once

#include <memory>
#include <string>

#include "base/status.h"
#include "transfer/formats/pair_reader.h"

// Pairs as CSV, with the columns key, value and optionally ttl.
namespace rutile::cmd {

// These return a record without a line ending.
std::string FormatCsvHeader(const PairLayout& layout);
std::string FormatPairCsv(const PairLayout& layout, const PairWithTtl& entry);

// Opens `path`, or stdin if it is "-". The header gives the order of the columns and the delimiter,
// which is a comma, a semicolon or a tab. Whatever could be misread or dropped is an error.
Result<std::unique_ptr<PairReader>> OpenPairCsv(const std::string& path, const PairLayout& layout);

}  // namespace rutile::cmd
