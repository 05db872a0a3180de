#include "copy/state.h"

#include <fmt/core.h>

#include <filesystem>
#include <sstream>
#include <utility>

#include "codec/crc64.h"
#include "crypto/digest.h"

namespace rutile::copy {
namespace {

constexpr std::string_view kStateHeader = "rutile copy state 1";
constexpr std::string_view kDone = "done";

// The prefix keeps an empty key from being an empty word.
std::string KeyToWord(const std::string& key) { return "x" + crypto::ToHex(key); }

std::optional<std::string> WordToKey(std::string_view word) {
  return word.starts_with('x') ? crypto::FromHex(word.substr(1)) : std::nullopt;
}

std::string TrailerOf(std::string_view body) {
  return fmt::format("end {:016x}\n", codec::Crc64(body));
}

std::optional<Segment> ReadSegment(std::istream& in) {
  std::string lower_word;
  std::string upper_word;
  std::string next_word;
  in >> lower_word >> upper_word >> next_word;
  const std::optional<std::string> lower = WordToKey(lower_word);
  const std::optional<std::string> upper = WordToKey(upper_word);
  const std::optional<std::string> next = WordToKey(next_word);
  if (!lower || !upper || (!next && next_word != kDone)) return std::nullopt;
  return Segment{.range = {*lower, *upper}, .next = next};
}

}  // namespace

std::string EncodeState(const State& state) {
  std::string text = fmt::format("{}\n{}\ntimestamp {}\nexpiry {}\n", kStateHeader, state.identity,
                                 state.timestamp, state.first_expiry);
  if (const std::optional<Checksum>& sum = state.destination) {
    text += fmt::format("destination {} {} {}\n", sum->crc64_xor, sum->pairs, sum->bytes);
  }
  for (const auto& [range, next] : state.segments) {
    text += fmt::format("segment {} {} {}\n", KeyToWord(range.lower), KeyToWord(range.upper),
                        next ? KeyToWord(*next) : std::string(kDone));
  }
  return text + TrailerOf(text);
}

std::optional<State> DecodeState(std::string_view text) {
  const std::size_t trailer_bytes = TrailerOf("").size();
  if (text.size() < trailer_bytes) return std::nullopt;
  const std::string body(text.substr(0, text.size() - trailer_bytes));
  if (!text.ends_with(TrailerOf(body))) return std::nullopt;
  std::istringstream in(body);
  State state;
  std::string word;
  if (!std::getline(in, word) || word != kStateHeader) return std::nullopt;
  std::getline(in, state.identity);
  while (in >> word) {
    if (word == "timestamp") {
      in >> state.timestamp;
    } else if (word == "expiry") {
      in >> state.first_expiry;
    } else if (word == "destination") {
      Checksum& sum = state.destination.emplace();
      in >> sum.crc64_xor >> sum.pairs >> sum.bytes;
    } else {
      std::optional<Segment> segment = word == "segment" ? ReadSegment(in) : std::nullopt;
      if (!segment) return std::nullopt;
      state.segments.push_back(*std::move(segment));
    }
    if (in.fail()) return std::nullopt;
  }
  return state;
}

StateFile::StateFile(std::string path, const std::string& directory, std::string name)
    : path_(std::move(path)), name_(std::move(name)), files_(directory) {}

Result<std::unique_ptr<StateFile>> StateFile::Open(const std::string& path) {
  const std::filesystem::path parts(path);
  std::unique_ptr<StateFile> file(new StateFile(
      path, parts.has_parent_path() ? parts.parent_path().string() : ".", parts.filename()));
  Result<std::unique_ptr<DirectoryLock>> lock = file->files_.Lock(file->name_ + ".lock");
  if (lock.status().code() == Code::kAlreadyExists) {
    return lock.status().WithContext("another `rutile copy` is using " + path);
  }
  if (!lock.ok()) {
    return Status(Code::kInvalidArgument,
                  fmt::format("cannot keep the copy's state in {}: {}; choose another --state",
                              path, lock.status().message()));
  }
  file->lock_ = std::move(lock).value();
  return file;
}

Result<std::optional<State>> StateFile::Load() {
  const Result<std::string> text = files_.ReadAll(name_);
  if (text.status().code() == Code::kNotFound) return std::optional<State>();
  RUTILE_RETURN_IF_ERROR(text.status());
  std::optional<State> state = DecodeState(text.value());
  if (state) return state;
  return Status(Code::kFailedPrecondition,
                path_ +
                    " is damaged or is not the state of a copy; choose another --state, and "
                    "add --overwrite to keep what the destination already has in common");
}

Status StateFile::Save(const State& state) {
  return WriteFileAtomically(files_, ".", name_, EncodeState(state));
}

}  // namespace rutile::copy
