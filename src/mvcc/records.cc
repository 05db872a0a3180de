#include "mvcc/records.h"

#include <fmt/core.h>

#include <utility>

#include "codec/integers.h"

namespace rutile::mvcc {
namespace {

// Optional fields come last, each preceded by a one-letter tag.
constexpr char kShortValue = 'v';
constexpr char kAsyncCommit = 'a';
constexpr char kOverlappedRollback = 'r';
constexpr char kForUpdate = 'f';
constexpr char kGeneration = 'g';
constexpr char kHolders = 'h';
constexpr char kClosed = 'c';
constexpr char kUpgrader = 'u';
constexpr char kSource = 's';
constexpr char kLastChange = 'l';

Status MalformedRecord(std::string_view what) {
  return Status(Code::kCorruption, std::string(what) + " record is malformed");
}

Status UnknownField(std::string_view what, char field) {
  return Status(Code::kFailedPrecondition,
                fmt::format("{} record has unknown field {}; it was written by a newer version",
                            what, static_cast<unsigned char>(field)));
}

void PutAsyncCommit(std::string* out, const Lock& lock) {
  if (!lock.is_async_commit) return;
  out->push_back(kAsyncCommit);
  codec::PutVarint(out, lock.secondaries.size());
  for (const std::string& key : lock.secondaries) codec::PutBytes(out, key);
}

void ReadAsyncCommit(codec::Reader* reader, Lock* lock) {
  lock->is_async_commit = true;
  // The count is untrusted, so nothing is reserved for it, and the loop ends with the input.
  for (std::uint64_t left = reader->Varint(); left > 0 && reader->ok(); --left) {
    lock->secondaries.emplace_back(reader->Bytes());
  }
}

void PutHolders(std::string* out, const Lock& lock) {
  if (lock.holders.empty()) return;
  out->push_back(kHolders);
  codec::PutVarint(out, lock.holders.size());
  for (const Lock& holder : lock.holders) codec::PutBytes(out, EncodeLock(holder));
  if (lock.is_closed) out->push_back(kClosed);
  if (lock.upgrader.IsZero()) return;
  out->push_back(kUpgrader);
  codec::PutVarint(out, lock.upgrader.value());
}

Status ReadHolders(codec::Reader* reader, Lock* lock) {
  for (std::uint64_t left = reader->Varint(); left > 0 && reader->ok(); --left) {
    const std::string_view bytes = reader->Bytes();
    // Check the kind before decoding, or nested shared locks could recurse without bound.
    const char kind = bytes.empty() ? '\0' : bytes.front();
    if (kind != static_cast<char>(Lock::Kind::kLock) &&
        kind != static_cast<char>(Lock::Kind::kPessimistic)) {
      return MalformedRecord("lock");
    }
    RUTILE_ASSIGN_OR_RETURN(Lock holder, DecodeLock(bytes));
    lock->holders.push_back(std::move(holder));
  }
  return {};
}

void PutShortValue(std::string* out, const std::optional<std::string>& value) {
  if (!value) return;
  out->push_back(kShortValue);
  codec::PutBytes(out, *value);
}

void PutSource(std::string* out, std::uint64_t source) {
  if (source == 0) return;
  out->push_back(kSource);
  codec::PutVarint(out, source);
}

// Returns the position behind the varint that continues at `at`. The result exceeds the size of
// `bytes` if the varint is truncated.
inline std::size_t EndOfVarint(std::string_view bytes, std::size_t at) {
  while (at < bytes.size() && (bytes[at] & 0x80) != 0) ++at;
  return at + 1;
}

// Returns the position behind the kind, the start_ts and the source of a write record. The result
// exceeds the record's size if it is truncated or not a put.
inline std::size_t EndOfPutHeader(std::string_view write) {
  if (!write.starts_with(static_cast<char>(Write::Kind::kPut))) return write.size() + 1;
  // The varint of a timestamp from the TSO has eight continuation bytes.
  constexpr std::uint64_t kContinuationBits = 0x8080'8080'8080'8080;
  const bool is_long =
      write.size() > 8 && (~codec::DecodeFixed64(&write[1]) & kContinuationBits) == 0;
  const std::size_t at = EndOfVarint(write, is_long ? 9 : 1);
  return at < write.size() && write[at] == kSource ? EndOfVarint(write, at + 1) : at;
}

}  // namespace

std::string EncodeLock(const Lock& lock) {
  constexpr std::size_t kUsualFieldBytes = 48;
  std::string out(1, static_cast<char>(lock.kind));
  out.reserve(kUsualFieldBytes + lock.primary.size() +
              (lock.short_value ? lock.short_value->size() : 0));
  codec::PutBytes(&out, lock.primary);
  codec::PutVarint(&out, lock.start_ts.value());
  codec::PutVarint(&out, lock.ttl_ms);
  codec::PutVarint(&out, lock.txn_size);
  codec::PutVarint(&out, lock.min_commit_ts.value());
  PutAsyncCommit(&out, lock);
  PutShortValue(&out, lock.short_value);
  if (!lock.for_update_ts.IsZero()) {
    out.push_back(kForUpdate);
    codec::PutVarint(&out, lock.for_update_ts.value());
  }
  if (lock.generation != 0) {
    out.push_back(kGeneration);
    codec::PutVarint(&out, lock.generation);
  }
  PutSource(&out, lock.source);
  PutHolders(&out, lock);
  return out;
}

Result<Lock> DecodeLock(std::string_view bytes) {
  codec::Reader reader(bytes);
  Lock lock;
  lock.kind = static_cast<Lock::Kind>(reader.Fixed8());
  lock.primary = reader.Bytes();
  lock.start_ts = Timestamp(reader.Varint());
  lock.ttl_ms = reader.Varint();
  lock.txn_size = reader.Varint();
  lock.min_commit_ts = Timestamp(reader.Varint());
  while (reader.ok() && !reader.Done()) {
    const char field = static_cast<char>(reader.Fixed8());
    if (field == kShortValue) {
      lock.short_value = reader.Bytes();
    } else if (field == kAsyncCommit) {
      ReadAsyncCommit(&reader, &lock);
    } else if (field == kForUpdate) {
      lock.for_update_ts = Timestamp(reader.Varint());
    } else if (field == kGeneration) {
      lock.generation = reader.Varint();
    } else if (field == kSource) {
      lock.source = reader.Varint();
    } else if (field == kHolders) {
      RUTILE_RETURN_IF_ERROR(ReadHolders(&reader, &lock));
    } else if (field == kClosed) {
      lock.is_closed = true;
    } else if (field == kUpgrader) {
      lock.upgrader = Timestamp(reader.Varint());
    } else {
      return UnknownField("lock", field);
    }
  }
  switch (lock.kind) {
    case Lock::Kind::kPut:
    case Lock::Kind::kDelete:
    case Lock::Kind::kLock:
    case Lock::Kind::kPessimistic:
      if (reader.Done() && lock.holders.empty()) return lock;
      break;
    case Lock::Kind::kShared:
      if (reader.Done() && !lock.holders.empty()) return lock;
      break;
  }
  return MalformedRecord("lock");
}

std::string EncodeWrite(const Write& write) {
  std::string out(1, static_cast<char>(write.kind));
  codec::PutVarint(&out, write.start_ts.value());
  // The fast paths need the source directly behind start_ts, and the value at the end.
  PutSource(&out, write.source);
  if (write.has_overlapped_rollback) out.push_back(kOverlappedRollback);
  if (write.last_change) {
    out.push_back(kLastChange);
    codec::PutVarint(&out, write.last_change->commit_ts.value());
    codec::PutVarint(&out, write.last_change->epoch.value());
  }
  PutShortValue(&out, write.short_value);
  return out;
}

bool IsPutOfLongValue(std::string_view write) { return EndOfPutHeader(write) == write.size(); }

Timestamp StartTsOfPut(std::string_view write) {
  // The varint is known to end within the record, so this needs none of codec::Reader's checks.
  std::uint64_t value = 0;
  for (std::size_t at = 1, shift = 0; shift < 64; ++at, shift += 7) {
    value |= static_cast<std::uint64_t>(write[at] & 0x7F) << shift;
    if ((write[at] & 0x80) == 0) break;
  }
  return Timestamp(value);
}

std::optional<std::string_view> ShortValueOf(std::string_view write) {
  const std::size_t at = EndOfPutHeader(write);
  if (at + 1 >= write.size() || write[at] != kShortValue) return std::nullopt;
  const std::string_view rest = write.substr(at + 1);
  // This is the fast path for a value whose length fits in one varint byte.
  if (rest.size() <= 0x80 && rest.front() == static_cast<char>(rest.size() - 1))
    return rest.substr(1);
  codec::Reader reader(rest);
  const std::string_view value = reader.Bytes();
  if (!reader.Done()) return std::nullopt;
  return value;
}

Result<Write> DecodeWrite(std::string_view bytes) {
  codec::Reader reader(bytes);
  Write write;
  write.kind = static_cast<Write::Kind>(reader.Fixed8());
  write.start_ts = Timestamp(reader.Varint());
  while (reader.ok() && !reader.Done()) {
    const char field = static_cast<char>(reader.Fixed8());
    if (field == kShortValue) {
      write.short_value = reader.Bytes();
    } else if (field == kOverlappedRollback) {
      write.has_overlapped_rollback = true;
    } else if (field == kSource) {
      write.source = reader.Varint();
    } else if (field == kLastChange) {
      const Timestamp commit_ts(reader.Varint());
      write.last_change = LastChangeHint{commit_ts, HintEpoch(reader.Varint())};
    } else {
      return UnknownField("write", field);
    }
  }
  switch (write.kind) {
    case Write::Kind::kPut:
    case Write::Kind::kDelete:
    case Write::Kind::kLock:
    case Write::Kind::kRollback:
      if (reader.Done()) return write;
  }
  return MalformedRecord("write");
}

}  // namespace rutile::mvcc
