#include "cop/exec/output_channel.h"

#include <fmt/core.h>

#include <algorithm>
#include <string>

namespace rutile::cop {

Status OutputChannel::SetColumns(std::span<const FieldType> types,
                                 const google::protobuf::RepeatedField<std::uint32_t>& offsets) {
  constexpr std::size_t kColumnBytes = 384;
  if (!memory_.Grow(types.size() * kColumnBytes)) return context_.status();
  for (const std::uint32_t index : offsets) {
    if (index >= types.size() || columns_.size() >= 2 * types.size()) {
      return Status(
          Code::kInvalidArgument,
          fmt::format("the output offsets refer to more than the {} columns of the last executor",
                      types.size()));
    }
    columns_.push_back({.index = index, .type = types[index]});
  }
  return {};
}

void OutputChannel::Add(const Batch& batch) {
  constexpr std::size_t kChunkBytes = 128;
  const std::size_t max_bytes = MaxEncodedBytes(batch, columns_);
  if (!memory_.Grow(2 * max_bytes + kChunkBytes)) return;
  std::string* data = chunks_.Add()->mutable_rows_data();
  data->reserve(max_bytes);
  if (encoding_ == tipb::TypeChunk) {
    PutChunk(batch, columns_, data);
  } else {
    PutDatumRows(batch, columns_, context_.session().zone, data);
  }
  if (data->size() < max_bytes / 2) data->shrink_to_fit();
  memory_.Shrink(2 * max_bytes - std::min(data->capacity(), max_bytes) - data->size());
  rows_ += batch.rows.size();
  bytes_ += data->size();
}

}  // namespace rutile::cop
