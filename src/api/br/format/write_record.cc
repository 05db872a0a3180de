#include "api/br/format/write_record.h"

#include <cstdint>

#include "base/check.h"
#include "codec/integers.h"
#include "mvcc/records.h"

namespace rutile::br {
namespace {

// The tags of TiKV's optional fields, in the order in which it writes them.
constexpr char kTikvShortValue = 'v';
constexpr char kTikvOverlappedRollback = 'R';
constexpr char kTikvGcFence = 'F';
constexpr char kTikvLastChange = 'l';
constexpr char kTikvTxnSource = 'S';
// TiKV may remove an older rollback when it writes a newer one, unless it has this short value.
constexpr std::string_view kProtectedRollback = "p";

// These repeat the tags of mvcc::EncodeWrite(), which allocates. A test keeps the two equal.
constexpr char kRutileOverlappedRollback = 'r';
constexpr char kRutileShortValue = 'v';
constexpr char kRutileSource = 's';

void ReadTikvWriteFields(codec::Reader* reader, WriteView* write) {
  while (reader->ok() && !reader->Done()) {
    switch (static_cast<char>(reader->Fixed8())) {
      case kTikvShortValue: write->short_value = reader->Raw(reader->Fixed8()); break;
      case kTikvOverlappedRollback: write->has_overlapped_rollback = true; break;
      case kTikvGcFence: write->gc_fence = mvcc::Timestamp(reader->BigEndian64()); break;
      case kTikvLastChange:
        reader->BigEndian64();
        reader->Varint();
        break;
      case kTikvTxnSource: write->source = reader->Varint(); break;
      default: return;  // TiKV adds new fields at the end, and its older versions ignore them.
    }
  }
}

}  // namespace

Result<WriteView> ParseTikvWrite(std::string_view bytes) {
  codec::Reader reader(bytes);
  WriteView write;
  write.kind = static_cast<mvcc::Write::Kind>(reader.Fixed8());
  write.start_ts = mvcc::Timestamp(reader.Varint());
  ReadTikvWriteFields(&reader, &write);
  if (write.kind != mvcc::Write::Kind::kPut) write.short_value.reset();
  switch (write.kind) {
    case mvcc::Write::Kind::kPut:
    case mvcc::Write::Kind::kDelete:
      if (reader.ok()) return write;
      break;
    case mvcc::Write::Kind::kLock:
    case mvcc::Write::Kind::kRollback:
      write.source = 0;
      if (reader.ok()) return write;
  }
  return Status(Code::kCorruption, "a TiKV write record is truncated or has an unknown type");
}

void AppendTikvWrite(std::string* out, const WriteView& write) {
  out->push_back(static_cast<char>(write.kind));
  codec::PutVarint(out, write.start_ts.value());
  const std::optional<std::string_view> value =
      write.kind == mvcc::Write::Kind::kRollback ? kProtectedRollback : write.short_value;
  if (value) {
    RUTILE_CHECK(value->size() <= mvcc::kShortValueMaxBytes);
    out->push_back(kTikvShortValue);
    codec::PutFixed8(out, static_cast<std::uint8_t>(value->size()));
    out->append(*value);
  }
  if (write.has_overlapped_rollback) out->push_back(kTikvOverlappedRollback);
  if (!write.gc_fence.IsZero()) {
    out->push_back(kTikvGcFence);
    codec::PutBigEndian64(out, write.gc_fence.value());
  }
  if (write.source != 0) {
    out->push_back(kTikvTxnSource);
    codec::PutVarint(out, write.source);
  }
}

void AppendRutileWrite(std::string* out, const WriteView& write) {
  out->push_back(static_cast<char>(write.kind));
  codec::PutVarint(out, write.start_ts.value());
  if (write.source != 0) {
    out->push_back(kRutileSource);
    codec::PutVarint(out, write.source);
  }
  if (write.has_overlapped_rollback) out->push_back(kRutileOverlappedRollback);
  if (write.short_value) {
    out->push_back(kRutileShortValue);
    codec::PutBytes(out, *write.short_value);
  }
}

std::optional<WriteView> ParseRutilePut(std::string_view bytes) {
  const std::optional<std::string_view> short_value = mvcc::ShortValueOf(bytes);
  if (!short_value && !mvcc::IsPutOfLongValue(bytes)) return std::nullopt;
  codec::Reader reader(bytes.substr(1));
  WriteView write{.start_ts = mvcc::Timestamp(reader.Varint()), .short_value = short_value};
  if (!reader.Done() && static_cast<char>(reader.Fixed8()) == kRutileSource) {
    write.source = reader.Varint();
  }
  if (!reader.ok()) return std::nullopt;
  return write;
}

WriteView ViewOf(const mvcc::Write& write) {
  WriteView view{.kind = write.kind,
                 .start_ts = write.start_ts,
                 .has_overlapped_rollback = write.has_overlapped_rollback,
                 .source = write.source};
  if (write.short_value) view.short_value = *write.short_value;
  return view;
}

mvcc::Write ToWrite(const WriteView& write) {
  mvcc::Write owned{.kind = write.kind,
                    .start_ts = write.start_ts,
                    .has_overlapped_rollback = write.has_overlapped_rollback,
                    .source = write.source};
  if (write.short_value) owned.short_value.emplace(*write.short_value);
  return owned;
}

}  // namespace rutile::br
