#include "client/write_buffer.h"

#include <algorithm>
#include <iterator>

namespace rutile::client {

using WriteKind = BufferedWrite::Kind;

namespace {

bool ChecksAbsence(const BufferedWrite& write) {
  return write.kind == WriteKind::kInsert || write.kind == WriteKind::kCheckNotExists;
}

// Returns what the transaction reads for a key that has this buffered write.
WriteBuffer::Own VisibleValue(const BufferedWrite& write) {
  switch (write.kind) {
    case WriteKind::kPut:
    case WriteKind::kInsert: return std::optional(write.value);
    case WriteKind::kDelete:
    case WriteKind::kCheckNotExists: return std::optional<std::string>();
    case WriteKind::kLock: break;
  }
  return std::nullopt;
}

}  // namespace

void WriteBuffer::Put(std::string key, std::string value) {
  BufferedWrite& write = writes_[std::move(key)];
  write.kind = ChecksAbsence(write) ? WriteKind::kInsert : WriteKind::kPut;
  write.value = std::move(value);
}

void WriteBuffer::Insert(std::string key, std::string value) {
  const auto [it, is_new] = writes_.try_emplace(std::move(key));
  // After the transaction's own delete, the key is absent regardless of what is stored.
  const bool is_deleted = !is_new && it->second.kind == WriteKind::kDelete;
  it->second = {.kind = is_deleted ? WriteKind::kPut : WriteKind::kInsert,
                .value = std::move(value)};
}

void WriteBuffer::Delete(std::string key) {
  BufferedWrite& write = writes_[std::move(key)];
  write = {.kind = ChecksAbsence(write) ? WriteKind::kCheckNotExists : WriteKind::kDelete};
}

void WriteBuffer::Lock(std::string key) {
  writes_.try_emplace(std::move(key), BufferedWrite{.kind = WriteKind::kLock});
}

WriteBuffer::Own WriteBuffer::Find(const std::string& key) const {
  const auto found = writes_.find(key);
  return found == writes_.end() ? std::nullopt : VisibleValue(found->second);
}

std::vector<WriteBuffer::Pair> WriteBuffer::Merge(std::vector<Pair> stored, const std::string& from,
                                                  const std::string& to) const {
  std::vector<Pair> merged;
  auto own = writes_.lower_bound(from);
  const auto end = to.empty() ? writes_.end() : writes_.lower_bound(to);
  const auto add_own = [&] {
    const Own value = VisibleValue(own->second);
    if (value && *value) merged.emplace_back(own->first, **value);
    ++own;
  };
  for (Pair& pair : stored) {
    while (own != end && own->first < pair.first) add_own();
    const bool is_hidden =
        own != end && own->first == pair.first && VisibleValue(own->second).has_value();
    if (!is_hidden) merged.push_back(std::move(pair));
  }
  while (own != end) add_own();
  return merged;
}

}  // namespace rutile::client
