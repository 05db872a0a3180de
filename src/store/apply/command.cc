#include "store/apply/command.h"

#include <fmt/core.h>

#include <algorithm>

#include "codec/integers.h"

namespace rutile::store {
namespace {

constexpr std::uint8_t kCommandFormat = 1;
// Formats 2 and 3 are splits and merges. Only commands with a timestamp use this one.
constexpr std::uint8_t kTimestampedCommandFormat = 4;
constexpr std::uint8_t kIsImport = 1;
constexpr std::uint8_t kHasExpected = 1;
constexpr std::uint8_t kSwapDeletes = 2;
// These follow the values of engine::ColumnFamily.
constexpr std::uint8_t kRawLockFamily = 4;
constexpr std::uint8_t kRawWriteFamily = 5;

std::uint8_t EncodeFamily(const Mutation& mutation) {
  if (mutation.raw_cf == codec::RawCf::kDefault) return static_cast<std::uint8_t>(mutation.family);
  return mutation.raw_cf == codec::RawCf::kLock ? kRawLockFamily : kRawWriteFamily;
}

}  // namespace

std::size_t Command::size_bytes() const {
  std::size_t bytes = timestamp == 0 ? 32 : 41;
  for (const Mutation& mutation : mutations) {
    bytes += 8 + mutation.key.size() + mutation.value.size();
    if (mutation.expected) bytes += mutation.expected->size();
  }
  return bytes;
}

std::string EncodeCommand(const Command& command) {
  std::string out;
  out.reserve(command.size_bytes());
  if (command.timestamp == 0) {
    codec::PutFixed8(&out, kCommandFormat);
  } else {
    codec::PutFixed8(&out, kTimestampedCommandFormat);
    codec::PutBigEndian64(&out, command.timestamp);
    codec::PutFixed8(&out, command.is_import ? kIsImport : 0);
  }
  codec::PutVarint(&out, command.epoch.conf_version);
  codec::PutVarint(&out, command.epoch.version);
  codec::PutVarint(&out, command.now_seconds);
  codec::PutVarint(&out, command.mutations.size());
  for (const Mutation& mutation : command.mutations) {
    codec::PutFixed8(&out, static_cast<std::uint8_t>(mutation.kind));
    codec::PutFixed8(&out, EncodeFamily(mutation));
    codec::PutBytes(&out, mutation.key);
    if (mutation.kind != Mutation::Kind::kDelete) codec::PutBytes(&out, mutation.value);
    if (mutation.kind != Mutation::Kind::kCompareAndSwap) continue;
    codec::PutFixed8(&out, static_cast<std::uint8_t>((mutation.expected ? kHasExpected : 0) |
                                                     (mutation.swap_deletes ? kSwapDeletes : 0)));
    if (mutation.expected) codec::PutBytes(&out, *mutation.expected);
  }
  return out;
}

bool MayReadWhenApplied(std::string_view bytes) {
  codec::Reader reader(bytes);
  const std::uint8_t format = reader.Fixed8();
  if (format != kCommandFormat) return format == kTimestampedCommandFormat;
  // These are the two parts of the epoch, the time and the number of mutations.
  for (int i = 0; i < 4; ++i) reader.Varint();
  const auto kind = static_cast<Mutation::Kind>(reader.Fixed8());
  return kind == Mutation::Kind::kCompareAndSwap || kind == Mutation::Kind::kDeleteExpired;
}

Result<Command> DecodeCommand(std::string_view bytes) {
  codec::Reader reader(bytes);
  Command command;
  if (const std::uint8_t format = reader.Fixed8(); format == kTimestampedCommandFormat) {
    command.timestamp = reader.BigEndian64();
    const std::uint8_t flags = reader.Fixed8();
    if (command.timestamp == 0 || flags > kIsImport) {
      return Status(Code::kCorruption, "command: no timestamp, or unknown flags");
    }
    command.is_import = flags == kIsImport;
  } else if (format != kCommandFormat) {
    return Status(Code::kCorruption, fmt::format("command: unknown format {}", format));
  }
  command.epoch.conf_version = reader.Varint();
  command.epoch.version = reader.Varint();
  command.now_seconds = reader.Varint();
  const std::uint64_t count = reader.Varint();
  // The count is not trusted. A mutation takes at least three bytes.
  command.mutations.reserve(std::min<std::size_t>(count, reader.rest().size() / 3));
  for (std::uint64_t i = 0; i < count && reader.ok(); ++i) {
    Mutation mutation;
    const std::uint8_t kind = reader.Fixed8();
    const std::uint8_t family = reader.Fixed8();
    if (kind < 1 || kind > 14 || family > kRawWriteFamily) {
      return Status(Code::kCorruption, "command: unknown mutation");
    }
    mutation.kind = static_cast<Mutation::Kind>(kind);
    if (family < kRawLockFamily) {
      mutation.family = static_cast<engine::ColumnFamily>(family);
    } else {
      mutation.raw_cf = family == kRawLockFamily ? codec::RawCf::kLock : codec::RawCf::kWrite;
    }
    mutation.key = reader.Bytes();
    if (mutation.kind != Mutation::Kind::kDelete) mutation.value = reader.Bytes();
    if (mutation.kind == Mutation::Kind::kCompareAndSwap) {
      const std::uint8_t flags = reader.Fixed8();
      mutation.swap_deletes = (flags & kSwapDeletes) != 0;
      if ((flags & kHasExpected) != 0) mutation.expected = std::string(reader.Bytes());
    }
    command.mutations.push_back(std::move(mutation));
  }
  if (!reader.Done()) return Status(Code::kCorruption, "command: wrong length");
  return command;
}

}  // namespace rutile::store
